// Notifies listeners when the log end of a shard advances. This client's appends are reported immediately, and other
// appends when the journal node reports them.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { type EndListener, EndListeners, type ShardId } from '@robustmq/storage-adapter';
import type { NodeConnection } from './node-connection.js';
import type { TailConnection } from './tail-connection.js';

/** Delay before resubscribing after a failure. This client's own appends are still reported in the meantime. */
const AGAIN_MS = 200;

/** The subscription for a shard that has listeners. */
interface Watched {
  readonly shard: ShardId;
  subscription: { readonly tail: TailConnection; readonly id: number } | undefined;
  timer: Timer | undefined;
}

export interface EndWatchDeps {
  readonly clock: Clock;
  readonly findWriter: (shard: ShardId) => Promise<NodeConnection>;
  readonly forgetWriter: (shard: ShardId) => void;
}

export class EndWatch {
  readonly #deps: EndWatchDeps;
  readonly #watched = new Map<ShardId, Watched>();
  readonly #listeners = new EndListeners({
    onFirst: (shard) => this.#begin(shard),
    onNone: (shard) => this.#end(shard),
  });

  constructor(deps: EndWatchDeps) {
    this.#deps = deps;
  }

  /** Adds a listener and returns a function that removes it. */
  listen(shard: ShardId, listener: EndListener): () => void {
    return this.#listeners.listen(shard, listener);
  }

  /** Records a log end. Listeners are called only if it has advanced. */
  grew(shard: ShardId, end: number): void {
    this.#listeners.grew(shard, end);
  }

  /** Resubscribes because the shard may have a new writer. The old writer may never send another update. */
  moved(shard: ShardId): void {
    const watched = this.#watched.get(shard);
    if (!watched?.subscription) return;
    watched.subscription.tail.unsubscribe(watched.subscription.id);
    this.#again(watched);
  }

  close(): void {
    for (const shard of [...this.#watched.keys()]) this.#end(shard);
  }

  #begin(shard: ShardId): void {
    assert(!this.#watched.has(shard), 'a shard is watched once');
    const watched: Watched = { shard, subscription: undefined, timer: undefined };
    this.#watched.set(shard, watched);
    void this.#subscribe(watched);
  }

  #isOver(watched: Watched): boolean {
    return this.#watched.get(watched.shard) !== watched;
  }

  async #subscribe(watched: Watched): Promise<void> {
    const { shard } = watched;
    try {
      const { tail } = await this.#deps.findWriter(shard);
      if (this.#isOver(watched)) return;
      assert(watched.subscription === undefined, 'a shard is asked for once at a time');
      const id = tail.subscribe({
        shard,
        onEnd: (end) => this.grew(shard, end),
        onOver: () => {
          this.#deps.forgetWriter(shard);
          this.#again(watched);
        },
      });
      watched.subscription = { tail, id };
    } catch {
      this.#again(watched); // the shard may be created later
    }
  }

  #again(watched: Watched): void {
    watched.subscription = undefined;
    if (this.#isOver(watched)) return;
    watched.timer?.cancel();
    watched.timer = this.#deps.clock.setTimer(AGAIN_MS, () => void this.#subscribe(watched));
  }

  #end(shard: ShardId): void {
    const watched = this.#watched.get(shard);
    if (!watched) return;
    this.#watched.delete(shard);
    watched.timer?.cancel();
    watched.subscription?.tail.unsubscribe(watched.subscription.id);
  }
}
