// Combines the keys of each node into one row, and decides which of them count, given the roles that it runs. Pure.

import type { KeyValue } from '@robustmq/meta-raft/client';
import type { NodeRecord } from '@robustmq/node-runtime';
import { decodeJournalMode, NODE_KEYS, type NodeValues } from './node-keys.js';

export interface NodeRow extends NodeValues {
  readonly id: number;
  /**
   * `active`: registered. `unreachable`: down without a graceful shutdown. `restarting`: expected back after a safe
   * stop. A decommission is a field of its own, because it can be in progress in any state.
   */
  readonly state: 'active' | 'unreachable' | 'restarting' | 'stopped';
  /** This and `address` are undefined for a stopped node, unless it was started with `join`. */
  readonly roles: readonly string[] | undefined;
  /** The advertised gRPC address. */
  readonly address: string | undefined;
  /** Undefined unless the node is in the journal. */
  readonly journalMode?: 'serves' | 'drains' | undefined;
  /** Whether the node is known to have no broker role. Unset for a broker that is down, starting or on standby. */
  readonly lacksBrokerRole?: boolean;
  /** Set instead of `settings` once the node has given up its broker role. Only its `supplies` still matter. */
  readonly formerSettings?: NodeValues['settings'];
  /** The raw keys, whose revisions make a write conditional, because a row may be out of date. */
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
  const rows = Array.from(nodes, ([id, node]): NodeRow => {
    const { registration, expectation, restart, joined } = node;
    const roles = (registration ?? expectation ?? restart ?? joined)?.roles;
    const address = registration?.addresses['grpc'] ?? expectation?.address ?? restart?.address ?? joined?.address;
    const journalMode = node.entries.isInJournal && decodeJournalMode(node.entries.isInJournal.value);
    const row = { ...node, id, state: stateOf(node), roles, address, journalMode };
    return lacksBrokerRole(row)
      ? { ...row, lacksBrokerRole: true, settings: undefined, formerSettings: row.settings }
      : row;
  }).sort((one, other) => one.id - other.id);
  // Ignore the bridges of former brokers only once a current broker has a configuration. Until then they are the only
  // record of which bridges exist, and keep those queues open.
  const areBridgesKnown = rows.some(({ settings }) => settings?.hasFile || settings?.source === 'stored');
  return rows.map((row) => (row.lacksBrokerRole && areBridgesKnown ? { ...row, bridges: undefined } : row));
}

/**
 * If in doubt, the node counts as a broker, because ignoring a broker's settings can delete messages that it retains.
 */
function lacksBrokerRole(row: NodeRow): boolean {
  const { settings, entries } = row;
  // The roles in `restart` are not used, because that key outlives the next start, which may have other roles.
  const rolesKey = (['registration', 'expectation', 'joined'] as const).find((name) => row[name]);
  if (rolesKey && row[rolesKey]?.roles.includes('broker')) return false;
  if (settings?.isFormer) return true;
  // Only a broker writes a settings record, so roles that are older than that record are outdated.
  const rolesRevision = (rolesKey && entries[rolesKey]?.modRevision) ?? 0;
  return rolesRevision > (entries.settings?.modRevision ?? 0);
}

function stateOf({ registration, expectation, restart }: NodeValues): NodeRow['state'] {
  if (registration) return 'active';
  if (expectation) return 'unreachable';
  return restart ? 'restarting' : 'stopped';
}

export const activeIds = (rows: readonly NodeRow[]): number[] =>
  rows.flatMap(({ id, state }) => (state === 'active' ? id : []));

/** The nodes that run this role now, whatever their `roles` setting says. */
export const runningIds = (rows: readonly NodeRow[], role: NodeRecord['roles'][number]): number[] =>
  rows.flatMap(({ id, registration }) => (registration?.roles.includes(role) ? id : []));

/**
 * Returns the removed members whose disks are given up: those that `nodes delete` removes. One that has only lost its
 * vote may return, so the other of two journal nodes must not acknowledge alone. The record of the removal may still be
 * `begun`, because a member that removes itself cannot complete it.
 */
export const departedMembers = (rows: readonly NodeRow[], removed: readonly number[]): number[] =>
  rows.flatMap(({ id, decommission, journalMode }) => {
    const isDeleted = decommission === 'removed' || (decommission === 'begun' && journalMode === 'drains');
    return isDeleted && removed.includes(id) ? id : [];
  });

/**
 * Returns the failed nodes. A node is listed only once a peer has stored the time of its failure, because the keys of a
 * row are watched separately, so a node that shuts down gracefully may look unreachable for a moment.
 */
export const unreachableNodes = (rows: readonly NodeRow[]): UnreachableNode[] =>
  rows.flatMap(({ id, state, expectation }) =>
    state === 'unreachable' && expectation?.silentSince !== undefined
      ? { node: id, since: new Date(expectation.silentSince).toISOString(), roles: expectation.roles }
      : [],
  );
