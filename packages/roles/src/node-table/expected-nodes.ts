// Writes the metadata keys that distinguish a failed node from a stopped one. A node writes its "expectation" key when
// it registers, and deletes it when it shuts down gracefully. If that key outlives the registration, the node has
// failed, and any other node adds the time of the failure to it. So every node reports the same failures, even after a
// restart.

import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { limitedSignal, type NodeRecord } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { type Expectation, keyOf, NODE_KEYS, prefixesDeletedBy } from './node-keys.js';
import type { NodeRow } from './node-rows.js';

/** How long the announcement of a restart is valid. */
const RESTART_LEASE_MS = 600_000;
/**
 * The timeout for recording a shutdown. It allows for a Raft election, but keeps a lost quorum from blocking the
 * shutdown.
 */
const LEAVE_MS_MAX = 2_500;
/**
 * The most unreachable nodes that are tracked; the oldest are dropped. Without a limit, the list would keep growing
 * when brokers get a new node id at every start.
 */
export const UNREACHABLE_NODES_MAX = 100;

type Self = Pick<NodeRecord, 'nodeId' | 'roles' | 'addresses' | 'zone'>;

interface ExpectedNodesDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  /** The nodes known to have been removed from the metadata cluster. */
  readonly removed: () => readonly number[];
  /**
   * The number of under-replicated segments that this node's journal has found. The other nodes read it from this
   * node's expectation key. It is cleared when the node fails, because nobody updates it then.
   */
  readonly underReplicated?: () => number;
}

/** The prefixes of the keys that node-keys.ts marks for deletion when a node is no longer expected back. */
const forgottenPrefixes = (): string[] => prefixesDeletedBy('forget');

const encode = (expectation: Expectation): Buffer => Buffer.from(JSON.stringify(expectation));
const expectationOf = ({ roles, addresses }: Self): Expectation => ({ roles, address: addresses['grpc'] });

export class ExpectedNodes {
  readonly #deps: ExpectedNodesDeps;
  /** This node, from expect() until leave(). */
  #self: Self | undefined;

  constructor(deps: ExpectedNodesDeps) {
    this.#deps = deps;
  }

  /** Makes the other nodes report this one if it disappears. If the write fails, update() repeats it. */
  async expect(self: Self): Promise<void> {
    this.#self = self;
    const key = keyOf('lastZone', self.nodeId);
    const then = [
      { put: { key: keyOf('expectation', self.nodeId), value: encode(expectationOf(self)) } },
      self.zone ? { put: { key, value: Buffer.from(self.zone) } } : { delete: { key } },
    ];
    await this.#deps.meta.transact({ when: [], then }).catch(() => {});
  }

  /** Records a graceful shutdown. If that fails, the node is reported as unreachable. */
  async leave({ nodeId, roles }: Pick<Self, 'nodeId' | 'roles'>): Promise<void> {
    const { meta, clock } = this.#deps;
    this.#self = undefined;
    const keys = [keyOf('expectation', nodeId)];
    // A metadata member remains a member while it is stopped, so it keeps its zone.
    if (!roles.includes('meta')) keys.push(keyOf('lastZone', nodeId));
    const { signal, end } = limitedSignal({ afterMs: LEAVE_MS_MAX, clock });
    await Promise.allSettled(keys.map((key) => meta.delete({ key }, { signal })));
    end();
  }

  /**
   * Records new failures, drops removed nodes, and refreshes this node's own key. Usually there is nothing to write.
   * Every node runs this. Errors: MetaError.
   */
  async update(rows: readonly NodeRow[]): Promise<void> {
    const { clock, log, removed } = this.#deps;
    const sinceMs = ({ expectation }: NodeRow) => expectation?.silentSince ?? Number.MAX_SAFE_INTEGER;
    const newestFirst = rows.filter(({ state }) => state === 'unreachable').sort((a, b) => sinceMs(b) - sinceMs(a));
    for (const [at, row] of newestFirst.entries()) {
      const { id, expectation } = row;
      if (at >= UNREACHABLE_NODES_MAX) {
        log.warn(
          { node: id },
          `more than ${UNREACHABLE_NODES_MAX} nodes are unreachable: this node is no longer tracked`,
        );
        await forgetNode(this.#deps.meta, id);
      }
      // Stop expecting a removed member only if it last had the meta role. Otherwise it may continue as a broker.
      else if (row.roles?.includes('meta') && removed().includes(id)) await this.#replace(row, undefined);
      else if (expectation && expectation.silentSince === undefined)
        await this.#replace(row, { ...expectation, underReplicated: undefined, silentSince: clock.wallTime() });
    }
    // This also restores this node's key if an operator ran `nodes forget` on it during a partition.
    const own = rows.find(({ id, state }) => id === this.#self?.nodeId && state === 'active');
    if (own === undefined || this.#self === undefined) return;
    const current = { ...expectationOf(this.#self), underReplicated: this.#deps.underReplicated?.() || undefined };
    if (!own.entries.expectation?.value.equals(encode(current))) await this.#replace(own, current);
  }

  /**
   * Writes or deletes the node's expectation key, unless that key or the registration has changed since the row was
   * read.
   */
  async #replace({ id, entries }: NodeRow, expectation: Expectation | undefined): Promise<void> {
    const key = keyOf('expectation', id);
    await this.#deps.meta.transact({
      when: [unchanged(key, entries.expectation), unchanged(keyOf('registration', id), entries.registration)],
      then: [expectation ? { put: { key, value: encode(expectation) } } : { delete: { key } }],
    });
  }
}

/**
 * Announces that a node is about to stop and will return. This is a key of its own, apart from the expectation key,
 * which says that the node should be running now. Errors: MetaError.
 */
export async function expectRestart(meta: MetaClient, node: Self): Promise<void> {
  const { id: lease } = await meta.grantLease(RESTART_LEASE_MS);
  await meta.put(keyOf('restart', node.nodeId), encode(expectationOf(node)), { lease });
}

/** Stops expecting a node. Returns false if it was neither running nor unreachable. Errors: MetaError. */
export async function forgetNode(meta: MetaClient, node: number): Promise<boolean> {
  const wasExpected = (await meta.get(keyOf('expectation', node))) !== undefined;
  await meta.transact({
    when: [],
    then: forgottenPrefixes().map((prefix) => ({ delete: { key: prefix + node } })),
  });
  return wasExpected;
}

/** Forgets all nodes, including registered ones. Errors: MetaError. */
export async function forgetAllNodes(meta: MetaClient): Promise<void> {
  for (const prefix of [NODE_KEYS.registration.prefix, ...forgottenPrefixes()]) await meta.delete({ prefix });
}
