// Tracks the active follow() and watch() calls of a storage, so that none outlives its shard or the storage.

import { type StorageError, shardDeleted } from './errors.js';
import type { ShardId } from './record.js';

/** Ends a subscription. Without an error, the end is normal. */
type End = (error?: StorageError) => void;

/** Resolves once the consumer wants the next value, and never rejects. */
type Emit<Value> = (value: Value) => Promise<void>;

/** Starts to emit values, and returns a function that stops. */
export type Source<Value> = (emit: Emit<Value>, fail: End) => () => void;

export class Subscriptions {
  readonly #active = new Map<End, ShardId>();
  readonly #onShardGone: (shard: ShardId, listener: End) => () => void;

  constructor(onShardGone: (shard: ShardId, listener: End) => () => void) {
    this.#onShardGone = onShardGone;
  }

  /** Returns a function that ends the subscription. `onEnded` is called once, however it ends. */
  add(shard: ShardId, start: (fail: End) => () => void, onEnded: End): () => void {
    const stops: (() => void)[] = [];
    let isEnded = false;
    let isCancelled = false;
    const end: End = (error) => {
      if (isEnded) return;
      isEnded = true;
      this.#active.delete(end);
      for (const stop of stops) stop();
      queueMicrotask(() => onEnded(isCancelled ? undefined : error)); // the driver may be in the middle of a change
    };
    stops.push(start(end), this.#onShardGone(shard, end));
    if (isEnded) for (const stop of stops) stop();
    else this.#active.set(end, shard);
    return () => {
      isCancelled = true;
      end();
    };
  }

  /** Yields the values of a source. If the source does not wait for `emit`, only its latest value is yielded. */
  async *iterate<Value>(shard: ShardId, source: Source<Value>, signal: AbortSignal | undefined): AsyncGenerator<Value> {
    if (signal?.aborted) return;
    const state: { pending?: { value: Value; consumed: () => void } | undefined; ended?: { error: unknown } } = {};
    let wake = (): void => {};
    const emit = (value: Value) =>
      new Promise<void>((consumed) => {
        if (state.ended) consumed();
        else state.pending = { value, consumed };
        wake();
      });
    const stop = this.add(
      shard,
      (fail) => source(emit, fail),
      (error) => {
        state.ended = { error };
        wake();
      },
    );
    signal?.addEventListener('abort', stop);
    try {
      while (!state.ended && !signal?.aborted) {
        const { pending } = state;
        if (pending) {
          yield pending.value;
          if (state.pending === pending) state.pending = undefined;
          pending.consumed();
        } else
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
      if (state.ended?.error) throw state.ended.error;
    } finally {
      signal?.removeEventListener('abort', stop);
      stop();
      state.pending?.consumed();
    }
  }

  onDeleted(shard: ShardId): void {
    for (const [end, followed] of this.#active) if (followed === shard) end(shardDeleted(shard));
  }

  close(): void {
    for (const end of this.#active.keys()) end();
  }
}
