// Notifies listeners when the log end of a shard advances. Appends by this client are reported immediately. Appends by
// other clients are reported when the journal node announces them.
//
// Pages of new records go straight to the listeners of watch(). None is kept, so a read never returns a record that has
// been trimmed or deleted.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import {
  type AppendListener,
  type EndListener,
  EndListeners,
  type PageDemand,
  parseOffset,
  type ShardId,
} from '@robustmq/storage-adapter';
import type { NodeConnection } from './node-connection.js';
import type { TailConnection, TailPage } from './tail-connection.js';

/** Delay before resubscribing after a failure. This client's own appends are still reported in the meantime. */
const RETRY_MS = 200;

/** The subscription for a shard that has listeners. */
interface Watched {
  readonly shard: ShardId;
  readonly pageListeners: Set<AppendListener>;
  /** `demand` and `filterId` are the last ones sent to the node. */
  subscription:
    | { readonly tail: TailConnection; readonly id: number; demand: PageDemand; filterId?: number | undefined }
    | undefined;
  timer: Timer | undefined;
}

export interface LogEndWatchDeps {
  readonly clock: Clock;
  /** The producer id of this client's appends. */
  readonly producerId: string;
  readonly findWriter: (shard: ShardId) => Promise<Pick<NodeConnection, 'tail'>>;
  readonly forgetWriter: (shard: ShardId) => void;
}

export class LogEndWatch {
  readonly #deps: LogEndWatchDeps;
  readonly #watched = new Map<ShardId, Watched>();
  readonly #listeners = new EndListeners({
    onFirstListener: (shard) => this.#start(shard),
    onLastListenerRemoved: (shard) => this.#stop(shard),
  });

  constructor(deps: LogEndWatchDeps) {
    this.#deps = deps;
  }

  /** Adds a listener and returns a function that removes it. */
  listen(shard: ShardId, listener: EndListener): () => void {
    return this.#listeners.listen(shard, listener);
  }

  /** Adds a listener that also receives pages, and returns a function that removes it. */
  watch(shard: ShardId, listener: AppendListener): () => void {
    const stop = this.listen(shard, listener.onEnd);
    const watched = this.#watched.get(shard);
    assert(watched !== undefined, 'a shard with a listener is watched');
    watched.pageListeners.add(listener);
    this.#updateDemand(watched);
    return () => {
      watched.pageListeners.delete(listener);
      stop();
      this.#updateDemand(watched);
    };
  }

  /** Records a log end. Listeners are called only if it has advanced. */
  advance(shard: ShardId, end: number): void {
    this.#listeners.advance(shard, end);
  }

  /** Forgets the log end of a deleted shard. */
  reset(shard: ShardId): void {
    this.#listeners.reset(shard);
  }

  /** Resubscribes because the shard may have a new writer. The old writer may never send another update. */
  moved(shard: ShardId): void {
    const watched = this.#watched.get(shard);
    if (!watched?.subscription) return;
    watched.subscription.tail.unsubscribe(watched.subscription.id);
    this.#retry(watched);
  }

  close(): void {
    for (const shard of [...this.#watched.keys()]) this.#stop(shard);
  }

  #start(shard: ShardId): void {
    assert(!this.#watched.has(shard), 'a shard is watched once');
    const watched: Watched = { shard, pageListeners: new Set(), subscription: undefined, timer: undefined };
    this.#watched.set(shard, watched);
    void this.#subscribe(watched);
  }

  #isStopped(watched: Watched): boolean {
    return this.#watched.get(watched.shard) !== watched;
  }

  async #subscribe(watched: Watched): Promise<void> {
    const { shard } = watched;
    try {
      const { tail } = await this.#deps.findWriter(shard);
      if (this.#isStopped(watched)) return;
      assert(watched.subscription === undefined, 'a shard has one subscription at a time');
      const id = tail.subscribe({
        shard,
        onEnd: (end) => {
          this.advance(shard, end);
          this.#updateDemand(watched);
        },
        onRecords: (page) => this.#onPage(watched, page),
        onError: () => {
          this.#deps.forgetWriter(shard);
          this.#retry(watched);
        },
      });
      watched.subscription = { tail, id, demand: 'none' };
      this.#updateDemand(watched);
    } catch {
      this.#retry(watched); // the shard may be created later
    }
  }

  #onPage({ pageListeners }: Watched, { from, records, next, filter, omittedBytes }: TailPage): void {
    const page = { from: parseOffset(from), records, next: parseOffset(next), filter, omittedBytes };
    for (const listener of pageListeners)
      if (!filter || filter.listener === listener.filterId?.()) listener.onPage(page);
  }

  /** Sends the highest demand of the listeners to the node, if it has changed. */
  #updateDemand({ subscription, pageListeners }: Watched): void {
    let demand: PageDemand = 'none';
    for (const listener of pageListeners) {
      const wanted = listener.demand();
      if (demand === 'none' || wanted === 'immediate') demand = wanted;
    }
    const [first] = pageListeners;
    const filterId = pageListeners.size === 1 ? first?.filterId?.() : undefined; // the listeners share the pages
    if (subscription === undefined || (subscription.demand === demand && subscription.filterId === filterId)) return;
    subscription.filterId = filterId;
    subscription.demand = demand;
    subscription.tail.demand(subscription.id, { demand, producer: this.#deps.producerId, listener: filterId });
  }

  #retry(watched: Watched): void {
    watched.subscription = undefined;
    if (this.#isStopped(watched)) return;
    watched.timer?.cancel();
    watched.timer = this.#deps.clock.setTimer(RETRY_MS, () => void this.#subscribe(watched));
  }

  #stop(shard: ShardId): void {
    const watched = this.#watched.get(shard);
    if (!watched) return;
    this.#watched.delete(shard);
    watched.timer?.cancel();
    watched.subscription?.tail.unsubscribe(watched.subscription.id);
  }
}
