// Reads keys and then follows their changes.
//
// Invariants:
//   - Each update has the keys exactly as they were at its revision, because a watch starts right after a snapshot.
//   - Applying the events of all updates in order gives those keys, even after a compaction.

import type { Clock } from '@robustmq/stdx/clock';
import { check } from '../errors.js';
import type { KeySelector, KeyValue, MetaClient, WatchEvent } from './meta-client-interface.js';
import { type ClockDeps, checkAllOptions, clockOf } from './option-types.js';
import { applyEvents, readAndWatch } from './read-and-watch.js';
import { isTransient } from './retry.js';

export interface FollowPrefixOptions {
  /** Ends the iteration without an error. Default: none. */
  readonly signal?: AbortSignal;
}

export interface PrefixUpdate {
  readonly revision: number;
  /** All entries at this revision, by their full key. The next update may modify this map, so copy it to keep it. */
  readonly entries: ReadonlyMap<string, KeyValue>;
  /** The changes since the previous update. The first update has a put for each existing key. */
  readonly events: readonly WatchEvent[];
}

type Entries = Map<string, KeyValue>;

/**
 * Yields the keys with a prefix, and then an update whenever they change. After the first update, it waits through
 * outages of the service. If changes were compacted before it saw them, it reads the keys again and yields the
 * difference. Errors: those of range() before the first update; later only permanent ones, such as CLOSED.
 */
export function followPrefix(
  meta: MetaClient,
  prefix: string,
  options: FollowPrefixOptions = {},
  deps: ClockDeps = {},
): AsyncIterableIterator<PrefixUpdate> {
  check.object('meta', meta, ['range', 'watch']);
  const { signal } = checkAllOptions('followPrefix()', options, { optional: ['signal'] });
  return followKeys(meta, { prefix: check.string('prefix', prefix) }, { signal, clock: clockOf(deps) });
}

export async function* followKeys(
  meta: MetaClient,
  selector: KeySelector,
  { clock, signal = new AbortController().signal }: { readonly clock: Clock; readonly signal: AbortSignal | undefined },
): AsyncGenerator<PrefixUpdate> {
  let known: Entries | undefined;
  for await (const update of readAndWatch(meta, selector, { clock, signal, isSnapshot: true })) {
    if (update.kind === 'failure') {
      if (known === undefined || !isTransient(update.error)) throw update.error;
    } else if (update.kind === 'read') {
      const { revision, entries } = update;
      const events = difference(known ?? new Map(), entries, revision);
      if (known === undefined || events.length > 0) yield { revision, entries, events };
      known = entries;
    } else if (known) {
      applyEvents(update.events, known);
      yield { revision: update.revision, entries: known, events: update.events };
    }
  }
}

function difference(before: Entries, after: Entries, revision: number): WatchEvent[] {
  const events: WatchEvent[] = [];
  for (const kv of after.values()) {
    const old = before.get(kv.key);
    // A service that was restored from a snapshot may reuse a revision for another value.
    if (old?.modRevision !== kv.modRevision || !old.value.equals(kv.value)) events.push({ type: 'put', kv });
  }
  for (const key of before.keys()) if (!after.has(key)) events.push({ type: 'delete', key, modRevision: revision });
  return events;
}
