// Combines the keys of each node into one row. Pure.

import type { KeyValue } from '@robustmq/meta-raft/client';
import { NODE_KEYS, type NodeValues } from './node-keys.js';

export interface NodeRow extends NodeValues {
  readonly id: number;
  /**
   * `active`: registered. `unreachable`: down without a graceful shutdown. `restarting`: expected back after a safe
   * stop. A decommission is a field of its own, because it can be in progress in any state.
   */
  readonly state: 'active' | 'unreachable' | 'restarting' | 'stopped';
  /** Undefined for a stopped node that was not started with `join`, like `address`. */
  readonly roles: readonly string[] | undefined;
  /** The advertised gRPC address. */
  readonly address: string | undefined;
  /** For conditional writes, because a row may be out of date. */
  readonly entries: { readonly [Name in keyof NodeValues]?: KeyValue };
}

export interface UnreachableNode {
  readonly node: number;
  /** ISO 8601. */
  readonly since: string;
  readonly roles: readonly string[];
}

/** Sorted by id. A malformed key or value counts as absent. */
export function rowsOf(keys: Iterable<readonly [keyof NodeValues, Iterable<KeyValue>]>): NodeRow[] {
  const nodes = new Map<number, NodeValues & Pick<NodeRow, 'entries'>>();
  for (const [name, entries] of keys) {
    const { prefix, decode } = NODE_KEYS[name];
    for (const entry of entries) {
      const id = Number(entry.key.slice(prefix.length));
      if (!Number.isSafeInteger(id)) continue;
      const node = nodes.get(id);
      nodes.set(id, { ...node, [name]: decode(entry.value), entries: { ...node?.entries, [name]: entry } });
    }
  }
  return Array.from(nodes, ([id, node]): NodeRow => {
    const { registration, expectation, restart, joined } = node;
    const roles = (registration ?? expectation ?? restart ?? joined)?.roles;
    const address = registration?.addresses['grpc'] ?? expectation?.address ?? restart?.address ?? joined?.address;
    return { ...node, id, state: stateOf(node), roles, address };
  }).sort((one, other) => one.id - other.id);
}

function stateOf({ registration, expectation, restart }: NodeValues): NodeRow['state'] {
  if (registration) return 'active';
  if (expectation) return 'unreachable';
  return restart ? 'restarting' : 'stopped';
}

export const activeIds = (rows: readonly NodeRow[]): number[] =>
  rows.flatMap(({ id, state }) => (state === 'active' ? id : []));

/**
 * Lists a node only once the time is stored. The keys of a row are followed separately, so a node that shuts down
 * gracefully may look unreachable for a moment.
 */
export const unreachableNodes = (rows: readonly NodeRow[]): UnreachableNode[] =>
  rows.flatMap(({ id, state, expectation }) =>
    state === 'unreachable' && expectation?.silentSince !== undefined
      ? { node: id, since: new Date(expectation.silentSince).toISOString(), roles: expectation.roles }
      : [],
  );
