import { JOURNAL_KEYS, type JournalNode } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { listNodes, type NodeRecord } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { NodeTable } from '../../node-table/node-table.js';

/** How long the node list is cached, because a thousand shards may fail over at once. */
const CACHE_MS = 250;

/**
 * `registered` selects nodes with the journal role. A dead node stays registered for up to 10 s. `alive` also requires
 * the journal's liveness key. That key expires after 3 s, and its expiry triggers failover.
 */
type NodeFilter = 'registered' | 'alive';

export class JournalNodeCache {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #filter: NodeFilter;
  readonly #table: NodeTable | undefined;
  #cachedLookup: Promise<readonly JournalNode[]> | undefined;
  #lookupStartedMs = Number.NEGATIVE_INFINITY;

  /** With a `table`, only the liveness keys are read, because an idle broker looks for the live nodes every second. */
  constructor(meta: MetaClient, clock: Clock, wanted: NodeFilter = 'registered', table?: NodeTable) {
    this.#table = table;
    this.#meta = meta;
    this.#clock = clock;
    this.#filter = wanted;
  }

  find(): Promise<readonly JournalNode[]> {
    const now = this.#clock.now();
    if (this.#cachedLookup && now - this.#lookupStartedMs < CACHE_MS) return this.#cachedLookup;
    this.#lookupStartedMs = now;
    this.#cachedLookup = this.#find().catch((error: unknown) => {
      this.#cachedLookup = undefined;
      throw error;
    });
    return this.#cachedLookup;
  }

  async #find(): Promise<readonly JournalNode[]> {
    const { kvs = [] } = this.#filter === 'alive' ? await this.#meta.range({ prefix: JOURNAL_KEYS.live }) : {};
    const live = new Set(kvs.map(({ key }) => key));
    const nodes = this.#registrationsOf(live) ?? (await listNodes(this.#meta));
    const found = nodes.flatMap(({ nodeId: node, roles, addresses: { grpc: address } }) =>
      roles.includes('journal') && address !== undefined ? [{ node, address }] : [],
    );
    // A single-node journal writes no liveness key.
    if (live.size === 0) return found;
    // A journal that started as a single node writes no liveness key even after other journal nodes have joined. It is
    // alive nevertheless, because its node is the only metadata node, which has just responded.
    const metaNodes = nodes.filter(({ roles }) => roles.includes('meta'));
    const onlyMetaNode = metaNodes.length === 1 ? metaNodes[0] : undefined;
    if (onlyMetaNode) live.add(JOURNAL_KEYS.liveNode(onlyMetaNode.nodeId));
    return found.filter(({ node }) => live.has(JOURNAL_KEYS.liveNode(node)));
  }

  /** Returns undefined if the table may lack a node that has just started. */
  #registrationsOf(live: ReadonlySet<string>): NodeRecord[] | undefined {
    const nodes = this.#table?.rows.flatMap(({ registration }) => registration ?? []) ?? [];
    const known = nodes.filter(({ nodeId }) => live.has(JOURNAL_KEYS.liveNode(nodeId)));
    return live.size > 0 && known.length === live.size ? nodes : undefined;
  }
}
