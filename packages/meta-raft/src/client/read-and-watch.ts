// Reads keys, watches them from that revision, and starts again after an error. Every cache of a prefix is built on it.
// It keeps no keys up to date itself, so a caller with many keys stores only what it needs.

import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { MetaError } from '../errors.js';
import type { KeySelector, KeyValue, MetaClient, WatchBatch, WatchEvent } from './meta-client-interface.js';
import { readPages } from './read-pages.js';
import { isTransient, OUTAGE_RETRY_MS } from './retry.js';

/** The delay after an error that waiting is unlikely to end, such as a missing permission. */
const ERROR_RETRY_MS = 1_000;

/** @internal */
export type KeyUpdate =
  /** All entries by their full key. They replace the earlier ones. The caller owns the map: clear it to free it. */
  | { readonly kind: 'read'; readonly revision: number; readonly entries: Map<string, KeyValue> }
  /** The changes since the previous update. */
  | { readonly kind: 'watch'; readonly revision: number; readonly events: readonly WatchEvent[] }
  /** The keys may be out of date until the next `read`. */
  | { readonly kind: 'failure'; readonly error: unknown };

interface ReadAndWatchOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /**
   * Yields the keys exactly as they were at one revision. Otherwise some may be newer, and the watch repeats those
   * changes. Default false.
   */
  readonly isSnapshot?: boolean;
  /** Called with the number of keys so far, while a read has further pages. */
  readonly onProgress?: ((keys: number) => void) | undefined;
}

/** Runs until the signal aborts, and never throws. A compaction is no failure: it causes a `read`. @internal */
export async function* readAndWatch(
  meta: MetaClient,
  selector: KeySelector,
  options: ReadAndWatchOptions,
): AsyncGenerator<KeyUpdate> {
  const { clock, signal } = options;
  while (!signal.aborted) {
    try {
      yield* readThenWatch(meta, selector, options);
      return;
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof MetaError && error.code === 'COMPACTED') continue;
      yield { kind: 'failure', error };
      if (isTransient(error)) await keepProcessAliveFor(clock, pause(clock, OUTAGE_RETRY_MS, signal));
      else await pause(clock, ERROR_RETRY_MS, signal);
    }
  }
}

async function* readThenWatch(
  meta: MetaClient,
  selector: KeySelector,
  { signal, isSnapshot = false, onProgress }: ReadAndWatchOptions,
): AsyncGenerator<KeyUpdate> {
  const entries = new Map<string, KeyValue>();
  let early: EarlyWatch | undefined;
  try {
    const readAt = await readPages(meta, selector, {
      signal,
      onPage: ({ kvs, revision, count, isLast }) => {
        for (const kv of kvs) entries.set(kv.key, kv);
        if (isLast) return;
        early ??= new EarlyWatch(meta, selector, { revision, count, signal });
        onProgress?.(entries.size);
      },
    });
    const revision = (await early?.applyTo(entries, { isSnapshot })) ?? readAt;
    if (signal.aborted) return;
    yield { kind: 'read', revision, entries };
    for await (const { revision, events } of early ?? meta.watch(selector, { fromRevision: readAt + 1, signal }))
      if (events.length > 0 && !signal.aborted) yield { kind: 'watch', revision, events };
  } finally {
    early?.close();
  }
}

/**
 * A watch that is consumed while further pages are read. If it started afterwards, then under continuous writes the
 * history could be compacted during every read, and the reader would never catch up.
 */
class EarlyWatch implements AsyncIterable<WatchBatch> {
  readonly #closed = new AbortController();
  readonly #unlink: () => void;
  readonly #batches: AsyncIterator<WatchBatch>;
  /** The last event of each key. */
  readonly #changes = new Map<string, WatchEvent>();
  /** The revision that the watch has reached, and the number of keys at that revision. */
  #revision: number;
  #count: number;
  #pending: Promise<IteratorResult<WatchBatch>> | undefined;
  #isCollecting = true;

  constructor(
    meta: MetaClient,
    selector: KeySelector,
    { revision, count, signal }: { readonly revision: number; readonly count: number; readonly signal: AbortSignal },
  ) {
    this.#revision = revision;
    this.#count = count;
    const close = () => this.close();
    signal.addEventListener('abort', close);
    this.#unlink = () => signal.removeEventListener('abort', close);
    if (signal.aborted) close();
    const watch = meta.watch(selector, { fromRevision: revision + 1, signal: this.#closed.signal });
    this.#batches = watch[Symbol.asyncIterator]();
    this.#collect().catch(() => {}); // the pending call stays rejected, and throws again during iteration
  }

  /** Applies the collected changes to the pages, and returns the revision of the result. */
  async applyTo(entries: Map<string, KeyValue>, { isSnapshot }: { readonly isSnapshot: boolean }): Promise<number> {
    this.#isCollecting = false;
    let newest = 0;
    for (const { modRevision } of entries.values()) newest = Math.max(newest, modRevision);
    for (;;) {
      applyEvents(this.#changes.values(), entries);
      this.#changes.clear();
      // A page that is ahead of the watch has a newer value, or lacks a deleted key. Either event is on its way.
      if (!isSnapshot || (this.#revision >= newest && entries.size >= this.#count)) return this.#revision;
      const step = await this.#take();
      if (step.done) return this.#revision;
      this.#add(step.value);
    }
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchBatch> {
    return { next: () => this.#take() };
  }

  close(): void {
    this.#unlink();
    this.#closed.abort();
  }

  async #collect(): Promise<void> {
    for (;;) {
      this.#pending = this.#batches.next();
      const step = await this.#pending;
      if (step.done || !this.#isCollecting) return;
      this.#add(step.value);
    }
  }

  #take(): Promise<IteratorResult<WatchBatch>> {
    const step = this.#pending ?? this.#batches.next();
    this.#pending = undefined;
    return step;
  }

  #add({ revision, events }: WatchBatch): void {
    this.#revision = revision;
    for (const event of events) {
      if (event.type === 'delete') this.#count--;
      else if (event.kv.createRevision === event.kv.modRevision) this.#count++;
      this.#changes.set(event.type === 'put' ? event.kv.key : event.key, event);
    }
  }
}

/** @internal */
export function applyEvents(events: Iterable<WatchEvent>, entries: Map<string, KeyValue>): void {
  for (const event of events) {
    if (event.type === 'put') entries.set(event.kv.key, event.kv);
    else entries.delete(event.key);
  }
}
