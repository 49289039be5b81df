// Reads keys, watches them from that revision, and starts again after an error. Every cache of a prefix is built on it.
// It keeps no keys up to date itself, so a caller with many keys stores only what it needs.

import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { MetaError } from '../errors.js';
import type { KeySelector, KeyValue, MetaClient, WatchEvent } from './meta-client-interface.js';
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
   * Reads every page at one revision, which scans all keys for each page. Otherwise later pages may be newer, and the
   * watch repeats those changes. Default false.
   */
  readonly isSnapshot?: boolean;
  /** Called with the number of keys so far, while a read has further pages. */
  readonly onProgress?: ((keys: number) => void) | undefined;
}

/** Runs until the signal aborts, and never throws. A compaction is no failure: it causes a `read`. @internal */
export async function* readAndWatch(
  meta: MetaClient,
  selector: KeySelector,
  { clock, signal, isSnapshot = false, onProgress }: ReadAndWatchOptions,
): AsyncGenerator<KeyUpdate> {
  while (!signal.aborted) {
    try {
      const entries = new Map<string, KeyValue>();
      const readAt = await readPages(meta, selector, {
        isSnapshot,
        signal,
        onPage: ({ kvs, isLast }) => {
          for (const kv of kvs) entries.set(kv.key, kv);
          if (!isLast) onProgress?.(entries.size);
        },
      });
      yield { kind: 'read', revision: readAt, entries };
      for await (const { revision, events } of meta.watch(selector, { fromRevision: readAt + 1, signal }))
        if (events.length > 0 && !signal.aborted) yield { kind: 'watch', revision, events };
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

/** @internal */
export function applyEvents(events: readonly WatchEvent[], entries: Map<string, KeyValue>): void {
  for (const event of events) {
    if (event.type === 'put') entries.set(event.kv.key, event.kv);
    else entries.delete(event.key);
  }
}
