import { JOURNAL_KEYS, type JournalNode } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { listNodes } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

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
  #finding: Promise<readonly JournalNode[]> | undefined;
  #foundMs = Number.NEGATIVE_INFINITY;

  constructor(meta: MetaClient, clock: Clock, wanted: Wanted = 'registered') {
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
    const nodes = await listNodes(this.#meta);
    const found = nodes.flatMap(({ nodeId: node, roles, addresses: { grpc: address } }) =>
      roles.includes('journal') && address !== undefined ? [{ node, address }] : [],
    );
    if (this.#wanted === 'registered') return found;
    const { kvs } = await this.#meta.range({ prefix: JOURNAL_KEYS.live });
    const live = new Set(kvs.map(({ key }) => key));
    // A single-node journal writes no liveness key.
    if (live.size === 0) return found;
    // It still has none after other journal nodes have joined. But it is the only metadata node, and has just responded.
    const [first, second] = nodes.filter(({ roles }) => roles.includes('meta'));
    if (first && !second) live.add(JOURNAL_KEYS.liveNode(first.nodeId));
    return found.filter(({ node }) => live.has(JOURNAL_KEYS.liveNode(node)));
  }
}
