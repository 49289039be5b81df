// Notifies listeners when the log end of a shard advances. Appends by this client are reported immediately. Appends by
// other clients are reported when the journal node announces them.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { type EndListener, EndListeners, type ShardId } from '@robustmq/storage-adapter';
import type { NodeConnection } from './node-connection.js';
import type { TailConnection } from './tail-connection.js';

/** Delay before resubscribing after a failure. This client's own appends are still reported in the meantime. */
const RETRY_MS = 200;

/** The subscription for a shard that has listeners. */
interface Watched {
  readonly shard: ShardId;
  subscription: { readonly tail: TailConnection; readonly id: number } | undefined;
  timer: Timer | undefined;
}

export interface LogEndWatchDeps {
  readonly clock: Clock;
  readonly findWriter: (shard: ShardId) => Promise<NodeConnection>;
  readonly forgetWriter: (shard: ShardId) => void;
}

export class LogEndWatch {
  readonly #deps: LogEndWatchDeps;
  readonly #watched = new Map<ShardId, Watched>();
  readonly #listeners = new EndListeners({
    onFirst: (shard) => this.#start(shard),
    onNone: (shard) => this.#stop(shard),
  });

  constructor(deps: LogEndWatchDeps) {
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
    this.#retry(watched);
  }

  close(): void {
    for (const shard of [...this.#watched.keys()]) this.#stop(shard);
  }

  #start(shard: ShardId): void {
    assert(!this.#watched.has(shard), 'a shard is watched once');
    const watched: Watched = { shard, subscription: undefined, timer: undefined };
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
        onEnd: (end) => this.grew(shard, end),
        onOver: () => {
          this.#deps.forgetWriter(shard);
          this.#retry(watched);
        },
      });
      watched.subscription = { tail, id };
    } catch {
      this.#retry(watched); // the shard may be created later
    }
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
