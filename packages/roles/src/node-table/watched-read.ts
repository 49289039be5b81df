// Caches the result of a periodic metadata read until a watch reports a change, so that an idle cluster sends no reads.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';

/** Limits the staleness if a watch is connected to a member that has fallen behind. */
const AGE_MS_MAX = 60_000;

export class WatchedRead<Value> implements Disposable {
  readonly #prefixes: readonly string[];
  readonly #deps: { readonly meta: MetaClient; readonly clock: Clock };
  /** Aborted when the cached value may be stale. That also ends its watches. */
  #valid = new AbortController();
  #cached: { readonly value: Value; readonly atMs: number } | undefined;

  constructor(prefixes: readonly string[], deps: { readonly meta: MetaClient; readonly clock: Clock }) {
    this.#prefixes = prefixes;
    this.#deps = deps;
  }

  /**
   * Returns the last result of `read`, or calls it if a key may have changed since. Calls must not overlap. Rejects
   * with a MetaError, or like `read`.
   */
  async get(read: () => Promise<Value>, signal: AbortSignal): Promise<Value> {
    const { meta, clock } = this.#deps;
    const cached = this.#cached;
    if (cached && !this.#valid.signal.aborted && clock.now() - cached.atMs < AGE_MS_MAX) return cached.value;
    this[Symbol.dispose]();
    this.#valid = new AbortController();
    for (const prefix of this.#prefixes) {
      // The watch starts at a revision from before the read, so it misses no change.
      const { revision } = await meta.range({ prefix }, { limit: 1, consistency: 'serializable', signal });
      void this.#watch(prefix, revision + 1, this.#valid);
    }
    const value = await read();
    this.#cached = { value, atMs: clock.now() };
    return value;
  }

  /** Ends the watches and drops the cached value. */
  [Symbol.dispose](): void {
    this.#valid.abort();
    this.#cached = undefined;
  }

  async #watch(prefix: string, fromRevision: number, valid: AbortController): Promise<void> {
    try {
      for await (const { events } of this.#deps.meta.watch({ prefix }, { fromRevision, signal: valid.signal }))
        if (events.length > 0) break;
    } catch {
      // The next read reports why.
    }
    valid.abort();
  }
}
