import { JOURNAL_KEYS, type JournalNode } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { listNodes, type NodeRecord } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { NodeTable } from '../node-table/node-table.js';

/** How long the node list is cached, because a thousand shards may fail over at once. */
const CACHE_MS = 250;

/**
 * `registered` selects nodes with the journal role. A dead node stays registered for up to 10 s. `alive` also requires
 * the journal's liveness key. That key expires after 3 s, and its expiry triggers failover.
 */
type Wanted = 'registered' | 'alive';

export class JournalNodeCache {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #wanted: Wanted;
  readonly #table: NodeTable | undefined;
  #finding: Promise<readonly JournalNode[]> | undefined;
  #foundMs = Number.NEGATIVE_INFINITY;

  /** With a `table`, only the liveness keys are read, because an idle broker looks for the live nodes every second. */
  constructor(meta: MetaClient, clock: Clock, wanted: Wanted = 'registered', table?: NodeTable) {
    this.#table = table;
    this.#meta = meta;
    this.#clock = clock;
    this.#wanted = wanted;
  }

  find(): Promise<readonly JournalNode[]> {
    const now = this.#clock.now();
    if (this.#finding && now - this.#foundMs < CACHE_MS) return this.#finding;
    this.#foundMs = now;
    this.#finding = this.#find().catch((error: unknown) => {
      this.#finding = undefined;
      throw error;
    });
    return this.#finding;
  }

  async #find(): Promise<readonly JournalNode[]> {
    const { kvs = [] } = this.#wanted === 'alive' ? await this.#meta.range({ prefix: JOURNAL_KEYS.live }) : {};
    const live = new Set(kvs.map(({ key }) => key));
    const nodes = this.#registrationsOf(live) ?? (await listNodes(this.#meta));
    const found = nodes.flatMap(({ nodeId: node, roles, addresses: { grpc: address } }) =>
      roles.includes('journal') && address !== undefined ? [{ node, address }] : [],
    );
    // A single-node journal writes no liveness key.
    if (live.size === 0) return found;
    // A journal that started as a single node writes no liveness key even after other journal nodes have joined. It is
    // alive nevertheless, because its node is the only metadata node, which has just responded.
    const [first, second] = nodes.filter(({ roles }) => roles.includes('meta'));
    if (first && !second) live.add(JOURNAL_KEYS.liveNode(first.nodeId));
    return found.filter(({ node }) => live.has(JOURNAL_KEYS.liveNode(node)));
  }

  /** Returns undefined if the table may lack a node that has just started. */
  #registrationsOf(live: ReadonlySet<string>): NodeRecord[] | undefined {
    const nodes = this.#table?.rows.flatMap(({ registration }) => registration ?? []) ?? [];
    const known = nodes.filter(({ nodeId }) => live.has(JOURNAL_KEYS.liveNode(nodeId)));
    return live.size > 0 && known.length === live.size ? nodes : undefined;
  }
}
