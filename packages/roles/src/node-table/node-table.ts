// Tracks nodes of any role that are down although no operator has stopped or removed them. They are called silent.
// They are stored in the metadata, so every node knows them, even after a restart:
//
//   expected-nodes/<node>    {"roles":["meta","journal","broker"],"silentSince":1766…}
//
// The key is written when the node registers. It is deleted when the node shuts down gracefully or is removed. While
// the node is not registered, any other node may set `silentSince`. The journal's auditor adds `underReplicated`, a
// count of segments, to its own key, so that the other nodes learn it without a further read.
//
//   restarting-nodes/<node>    {"roles":["broker"]}
//
// This key is written before a safe stop, under a lease. It makes the next node of a rolling restart wait even for a
// node that leaves no other trace, such as a broker that stores nothing.
//
//   node-zones/<node>    the zone, as text
//
// It keeps a node in its zone while it is down. It outlasts the graceful shutdown of a metadata member.

import { type KeyValue, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { type Config, limitedSignal, listNodes, NODE_KEY_PREFIX, type NodeRecord } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { WatchedRead } from './watched-read.js';

export const EXPECTED_NODES = 'expected-nodes/';

const RESTARTING_NODES = 'restarting-nodes/';
const NODE_ZONES = 'node-zones/';
const RESTART_MS_MAX = 600_000;

export interface UnreachableNode {
  readonly node: number;
  /** ISO 8601. */
  readonly since: string;
  readonly roles: readonly string[];
}

export interface ClusterPoll {
  /** The ids of the registered nodes. */
  readonly online: ReadonlySet<number>;
  readonly unreachable: readonly UnreachableNode[];
  readonly underReplicatedSegments: number;
}

interface Expectation {
  readonly roles: readonly unknown[];
  readonly silentSince?: number | undefined;
  readonly underReplicated?: number | undefined;
}

interface StoredNodes {
  readonly nodes: readonly NodeRecord[];
  /** The keys below EXPECTED_NODES. */
  readonly kvs: readonly KeyValue[];
}

interface UnreachableNodesDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  /** The nodes known to have been removed from the metadata cluster. */
  readonly removed: () => readonly number[];
  /** The under-replicated segments that this node's journal has found. */
  readonly underReplicated?: () => number;
  readonly onPoll?: (poll: ClusterPoll) => void;
  /** Called at each poll with the gRPC addresses of the registered nodes, and the ids of the silent ones. */
  readonly onAddresses?: (addresses: ReadonlyMap<number, string>, silent: readonly number[]) => void;
}

const POLL_INTERVAL_MS = 5_000;
/** The timeout of a poll that a request waits for. */
const POLL_MS_MAX = 1_000;
/** A background poll outlasts one attempt of the metadata client, which then moves away from a frozen member. */
const BACKGROUND_POLL_MS_MAX = 5_000;
/**
 * The timeout for recording a shutdown. It allows for a Raft election, but keeps a lost quorum from blocking the
 * shutdown.
 */
const LEAVE_MS_MAX = 2_500;
/** Bounds the list when brokers get a new node id at every start. The oldest entries are dropped. */
export const UNREACHABLE_NODES_MAX = 100;

export class UnreachableNodeTracker {
  readonly #deps: UnreachableNodesDeps;
  /** The result of the last successful poll. */
  #known: readonly UnreachableNode[] = [];
  /** This node, from expect() until leave(). */
  #self: Pick<Config, 'node_id' | 'roles'> | undefined;

  constructor(deps: UnreachableNodesDeps) {
    this.#deps = deps;
  }

  /** Records which nodes go silent and which return, until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    using stored = new WatchedRead<StoredNodes>([NODE_KEY_PREFIX, EXPECTED_NODES], this.#deps);
    const read = (limit: AbortSignal) => stored.get(() => this.#read(limit), limit);
    while (!signal.aborted) {
      await this.#list(read, BACKGROUND_POLL_MS_MAX, signal);
      await pause(this.#deps.clock, POLL_INTERVAL_MS, signal, 'aligned');
    }
  }

  /** The silent nodes, sorted by id. Returns the last result while the metadata is unavailable. */
  list(afterMs = POLL_MS_MAX, signal?: AbortSignal): Promise<readonly UnreachableNode[]> {
    return this.#list((limit) => this.#read(limit), afterMs, signal);
  }

  async #list(
    read: (limit: AbortSignal) => Promise<StoredNodes>,
    afterMs: number,
    signal: AbortSignal | undefined,
  ): Promise<readonly UnreachableNode[]> {
    const limit = limitedSignal({ afterMs, clock: this.#deps.clock, signal });
    try {
      await this.#poll(await read(limit.signal), limit.signal);
    } catch {
      // The health check reports that the metadata is unavailable.
    } finally {
      limit.end();
    }
    return this.#known;
  }

  /**
   * Like `list()`, but cheaper for frequent callers. It reads the metadata only if a node was silent at the last poll.
   */
  async refresh(): Promise<readonly UnreachableNode[]> {
    return this.#known.length === 0 ? this.#known : await this.list();
  }

  /** Makes the other nodes report this one if it disappears. If the write fails, the next poll repeats it. */
  async expect(self: Pick<Config, 'node_id' | 'roles'>, zone?: string): Promise<void> {
    this.#self = self;
    const key = NODE_ZONES + self.node_id;
    const then = [
      { put: { key: EXPECTED_NODES + self.node_id, value: encode({ roles: self.roles }) } },
      zone ? { put: { key, value: Buffer.from(zone) } } : { delete: { key } },
    ];
    await this.#deps.meta.transact({ when: [], then }).catch(() => {});
  }

  /** Records a graceful shutdown. */
  async leave({ node_id: node }: Pick<Config, 'node_id'>): Promise<void> {
    const { meta, clock } = this.#deps;
    const prefixes = this.#self?.roles.includes('meta') ? [EXPECTED_NODES] : [EXPECTED_NODES, NODE_ZONES];
    this.#self = undefined;
    const limit = limitedSignal({ afterMs: LEAVE_MS_MAX, clock });
    // If this fails, the node is reported as silent.
    await Promise.allSettled(prefixes.map((prefix) => meta.delete({ key: prefix + node }, { signal: limit.signal })));
    limit.end();
  }

  async #read(signal: AbortSignal): Promise<StoredNodes> {
    const { meta } = this.#deps;
    const nodes = await listNodes(meta, { signal });
    const { kvs } = await meta.range({ prefix: EXPECTED_NODES }, { signal });
    return { nodes, kvs };
  }

  async #poll({ nodes, kvs }: StoredNodes, signal: AbortSignal): Promise<void> {
    const { meta, clock, log, onPoll, onAddresses } = this.#deps;
    const registered = new Set(nodes.map(({ nodeId }) => nodeId));
    const silent: (Pick<UnreachableNode, 'node' | 'roles'> & { readonly sinceMs: number })[] = [];
    let underReplicatedSegments = 0;
    for (const entry of kvs) {
      const node = Number(entry.key.slice(EXPECTED_NODES.length));
      const expected = decode(entry);
      if (expected === undefined) continue;
      if (registered.has(node))
        underReplicatedSegments = Math.max(underReplicatedSegments, expected.underReplicated ?? 0);
      const sinceMs = registered.has(node) ? undefined : (expected.silentSince ?? clock.wallTime());
      if (sinceMs !== undefined && this.#isRemoved(node, expected)) await meta.delete({ key: entry.key }, { signal });
      else if (await this.#update(entry, { expected, sinceMs, signal }))
        silent.push({ node, roles: expected.roles.map(String), sinceMs: sinceMs ?? 0 });
    }
    const byTime = silent.sort((one, other) => other.sinceMs - one.sinceMs);
    for (const { node } of byTime.splice(UNREACHABLE_NODES_MAX)) {
      log.warn({ node }, `more than ${UNREACHABLE_NODES_MAX} nodes are unreachable: this node is no longer tracked`);
      for (const prefix of [NODE_ZONES, EXPECTED_NODES]) await meta.delete({ key: prefix + node }, { signal });
    }
    this.#known = byTime
      .sort((one, other) => one.node - other.node)
      .map(({ sinceMs, ...one }) => ({ ...one, since: new Date(sinceMs).toISOString() }));
    const addresses = new Map(nodes.flatMap(({ nodeId, addresses: { grpc } }) => (grpc ? [[nodeId, grpc]] : [])));
    onAddresses?.(
      addresses,
      this.#known.map(({ node }) => node),
    );
    onPoll?.({ online: registered, unreachable: this.#known, underReplicatedSegments });
    if (this.#self && registered.has(this.#self.node_id)) await this.#updateSelf(this.#self, kvs, signal);
  }

  /** Also restores the key of a node that an operator forgot during a partition. */
  async #updateSelf(
    { node_id: node, roles }: Pick<Config, 'node_id' | 'roles'>,
    entries: readonly KeyValue[],
    signal: AbortSignal,
  ): Promise<void> {
    const { meta, underReplicated } = this.#deps;
    const key = EXPECTED_NODES + node;
    const value = encode({ roles, underReplicated: underReplicated?.() || undefined });
    if (!entries.some((entry) => entry.key === key && entry.value.equals(value)))
      await meta.put(key, value, { signal });
  }

  /**
   * Removal from the metadata cluster counts only if the node still has the meta role. A former member may continue to
   * run a broker.
   */
  #isRemoved(node: number, { roles }: Expectation): boolean {
    return roles.includes('meta') && this.#deps.removed().includes(node);
  }

  /**
   * Stores a node's state if it has changed, and returns whether the node is silent. If another node wrote
   * concurrently, its value decides.
   */
  async #update(
    entry: KeyValue,
    { expected, sinceMs, signal }: { expected: Expectation; sinceMs: number | undefined; signal: AbortSignal },
  ): Promise<boolean> {
    if (sinceMs === expected.silentSince) return sinceMs !== undefined;
    const value = encode({ roles: expected.roles, silentSince: sinceMs });
    const { succeeded } = await this.#deps.meta.transact(
      { when: [unchanged(entry.key, entry)], then: [{ put: { key: entry.key, value } }] },
      { signal },
    );
    if (succeeded || sinceMs === undefined) return sinceMs !== undefined;
    const current = await this.#deps.meta.get(entry.key, { signal });
    return current !== undefined && decode(current)?.silentSince !== undefined;
  }
}

/** Whether a node has registered, and has neither shut down gracefully nor been forgotten. Errors: MetaError. */
export async function isTrackedNode(meta: MetaClient, node: number): Promise<boolean> {
  return (await meta.get(EXPECTED_NODES + node)) !== undefined;
}

/** Forgets a node that will not return. Returns false if the node was not being tracked. Errors: MetaError. */
export async function forgetNode(meta: MetaClient, node: number): Promise<boolean> {
  for (const prefix of [RESTARTING_NODES, NODE_ZONES]) await meta.delete({ key: prefix + node });
  const { deleted } = await meta.delete({ key: EXPECTED_NODES + node });
  return deleted > 0;
}

/** Forgets all nodes, including registered ones. Errors: MetaError. */
export async function forgetAllNodes(meta: MetaClient): Promise<void> {
  for (const prefix of [NODE_KEY_PREFIX, EXPECTED_NODES, RESTARTING_NODES, NODE_ZONES]) await meta.delete({ prefix });
}

/** Returns the zone that each node had when it last started. Errors: MetaError. */
export async function readZones(meta: MetaClient): Promise<ReadonlyMap<number, string>> {
  const { kvs } = await meta.range({ prefix: NODE_ZONES });
  return new Map(kvs.map(({ key, value }) => [Number(key.slice(NODE_ZONES.length)), value.toString()]));
}

/** Records that a node is about to stop, and is expected back. Errors: MetaError. */
export async function expectRestart(
  meta: MetaClient,
  { nodeId, roles }: Pick<NodeRecord, 'nodeId' | 'roles'>,
): Promise<void> {
  const { id: lease } = await meta.grantLease(RESTART_MS_MAX);
  await meta.put(RESTARTING_NODES + nodeId, encode({ roles }), { lease });
}

/** Returns the roles of the nodes that are running, unreachable or restarting. Errors: MetaError. */
export async function readExpectedRoles(meta: MetaClient): Promise<ReadonlyMap<number, readonly unknown[]>> {
  const roles = new Map<number, readonly unknown[]>();
  for (const prefix of [RESTARTING_NODES, EXPECTED_NODES])
    for (const entry of (await meta.range({ prefix })).kvs)
      roles.set(Number(entry.key.slice(prefix.length)), decode(entry)?.roles ?? []);
  return roles;
}

function encode(expected: Expectation): Buffer {
  return Buffer.from(JSON.stringify(expected));
}

/** Returns undefined for a malformed record. */
function decode({ value }: KeyValue): Expectation | undefined {
  try {
    const { roles, silentSince, underReplicated } = JSON.parse(value.toString('utf8'));
    const isValid = Array.isArray(roles) && (silentSince === undefined || Number.isSafeInteger(silentSince));
    return isValid ? { roles, silentSince, underReplicated: Number(underReplicated) || 0 } : undefined;
  } catch {
    return undefined;
  }
}
