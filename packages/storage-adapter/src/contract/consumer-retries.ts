// Decides whether and when a consumer repeats a failed read or commit.

import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { StorageError, type StorageErrorCode, shardDeleted } from './errors.js';
import type { ShardId } from './record.js';

const RETRY_MS = 1_000;

/**
 * An error's `next` does not decide this: a commit with an unknown outcome may be repeated, but a storage never recovers
 * from FAILED, or from the loss of its directory.
 */
const TRANSIENT: ReadonlySet<StorageErrorCode> = new Set([
  'UNAVAILABLE',
  'UNKNOWN_OUTCOME',
  'OVERLOADED',
  'DISK_FULL',
  'NOT_LEADER',
  'NOT_YET',
]);

interface RetryDeps {
  readonly clock: Clock;
  /** Aborts when the consumer ends. */
  readonly stop: AbortSignal;
  readonly incarnation: () => Promise<string | undefined>;
  /** Must not throw. */
  readonly onError: ((error: StorageError) => void) | undefined;
}

export class ConsumerRetries {
  readonly #shard: ShardId;
  readonly #deps: RetryDeps;
  #incarnation: string | undefined;

  constructor(shard: ShardId, deps: RetryDeps) {
    this.#shard = shard;
    this.#deps = deps;
  }

  get isStopped(): boolean {
    return this.#deps.stop.aborted;
  }

  /** Reports a transient error, and waits until the next attempt or the consumer's end. False for any other error. */
  async waitAfter(error: unknown): Promise<boolean> {
    if (!(error instanceof StorageError && TRANSIENT.has(error.code))) return false;
    const { clock, stop, onError } = this.#deps;
    onError?.(error);
    await keepProcessAliveFor(clock, pause(clock, RETRY_MS, stop));
    return true;
  }

  /** Throws if the shard was replaced since the first call. An offset of the old shard would skip records of the new. */
  async assertSameShard(): Promise<void> {
    const current = await this.#deps.incarnation();
    this.#incarnation ??= current;
    if (current !== this.#incarnation) throw shardDeleted(this.#shard);
  }

  /** Yields the values of `read`, and calls it again after each transient error. */
  async *resuming<Value>(read: () => AsyncIterable<Value>): AsyncGenerator<Value> {
    while (!this.isStopped) {
      try {
        await this.assertSameShard();
        return yield* read();
      } catch (error) {
        if (!this.isStopped && !(await this.waitAfter(error))) throw error;
      }
    }
  }
}
