// Tells whether the size limit is the likely cause when retention has deleted queued messages. Storage does not say
// why it deleted them, but a shard that it trims for its size keeps at least half of the limit.

import { at } from '@robustmq/stdx/at';
import type { BacklogDeps } from './backlogs.js';

export interface FullShard {
  readonly bytes: number;
  readonly limitBytes: number;
}

export class SizeLimitDetector {
  readonly #log: Pick<BacklogDeps, 'storage' | 'ids' | 'shards'>;
  /** The shards whose size is being read. */
  readonly #checking = new Set<number>();
  #listener: ((shard: FullShard) => void) | undefined;
  /** A detection from before the listener was set, during startup. */
  #unreported: FullShard | undefined;

  constructor(log: Pick<BacklogDeps, 'storage' | 'ids' | 'shards'>) {
    this.#log = log;
  }

  /** Sets the listener, which must not throw. */
  onDeleted(listener: (shard: FullShard) => void): void {
    this.#listener = listener;
    if (this.#unreported !== undefined) listener(this.#unreported);
    this.#unreported = undefined;
  }

  /**
   * Called when a queue has lost messages of this shard. Ignores the shards of streams, which have a separate limit.
   */
  check(shard: number): void {
    const { storage, ids, shards } = this.#log;
    if (!shards.trimmed.has(shard) || this.#checking.has(shard)) return;
    this.#checking.add(shard);
    void storage
      .describeSpace(at(ids, shard))
      .catch(() => undefined) // the next loss checks again
      .then((space) => {
        this.#checking.delete(shard);
        const { bytes = 0, limitBytes } = space ?? {};
        if (limitBytes === undefined || bytes < limitBytes / 2) return;
        if (this.#listener === undefined) this.#unreported = { bytes, limitBytes };
        else this.#listener({ bytes, limitBytes });
      });
  }
}
