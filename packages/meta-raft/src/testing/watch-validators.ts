// Validates the guarantees of a watch, named as in etcd's robustness tests:
//
//   ordered       revisions never decrease
//   unique        no event is delivered twice
//   atomic        all events of a revision are in one batch
//   reliable      no event is missing between the first and the last
//   resumable     a watch from a revision gets all events from that revision, and none before
//   bookmarkable  a batch reports the revision of its last event, so that a client can resume after it

import type { WatchBatch, WatchEvent } from '../client/meta-client-interface.js';
import type { ObservedValue } from './write-oracle.js';

export interface ObservedWatch {
  readonly name: string;
  /** The requested start revision; undefined if it started at the next revision. */
  readonly fromRevision: number | undefined;
  readonly selects: (key: string) => boolean;
  /** All batches, across reconnects. */
  readonly batches: readonly WatchBatch[];
  /** The revision up to which the watch must be complete; undefined if it was cancelled at an arbitrary point. */
  readonly completeTo?: number;
}

/**
 * Returns one sentence per violation. Each watch must include the changes that other watches saw, and all acknowledged
 * writes.
 */
export function checkWatches(watches: readonly ObservedWatch[], acknowledged: readonly ObservedValue[] = []): string[] {
  const faults = watches.flatMap((watch) => [...judgeOrder(watch), ...judgeBatches(watch)]);
  const reference = new Map<string, WatchEvent>();
  const expected: Change[] = acknowledged.map(({ key, modRevision }) => ({ key, revision: modRevision }));
  for (const watch of watches) {
    for (const event of watch.batches.flatMap((batch) => batch.events)) {
      const id = eventId(event);
      const known = reference.get(id);
      if (known && contentOf(known) !== contentOf(event)) {
        faults.push(`${watch.name}: ${id} is ${contentOf(event)}; another watch saw ${contentOf(known)}`);
      }
      if (!known) expected.push({ key: keyOf(event), revision: revisionOf(event) });
      reference.set(id, event);
    }
  }
  return [...faults, ...watches.flatMap((watch) => judgeCompleteness(watch, expected))];
}

/** Checks one watch, event by event. */
function judgeOrder({ name, fromRevision = 0, selects, batches }: ObservedWatch): string[] {
  const faults: string[] = [];
  const seen = new Set<string>();
  let last = 0;
  for (const event of batches.flatMap((batch) => batch.events)) {
    const revision = revisionOf(event);
    const id = eventId(event);
    if (revision < last) faults.push(`ordered: ${name}: ${id} came after revision ${last}`);
    if (seen.has(id)) faults.push(`unique: ${name}: ${id} came twice`);
    if (revision < fromRevision)
      faults.push(`resumable: ${name}: ${id} is before ${fromRevision}, where it was to begin`);
    if (!selects(keyOf(event))) faults.push(`${name}: ${id} was not asked for`);
    seen.add(id);
    last = Math.max(last, revision);
  }
  return faults;
}

/** Checks one watch, batch by batch. */
function judgeBatches({ name, batches }: ObservedWatch): string[] {
  const faults: string[] = [];
  let before = 0;
  for (const { revision, events } of batches) {
    const first = events[0] && revisionOf(events[0]);
    const last = events.at(-1);
    if (first !== undefined && first === before) faults.push(`atomic: ${name}: revision ${first} came in two batches`);
    if (last && revisionOf(last) !== revision) {
      faults.push(`bookmarkable: ${name}: a batch says revision ${revision} and ends with ${revisionOf(last)}`);
    }
    before = last ? revisionOf(last) : before;
  }
  return faults;
}

interface Change {
  readonly key: string;
  readonly revision: number;
}

/** Checks that a watch has all expected events. */
function judgeCompleteness(watch: ObservedWatch, expected: readonly Change[]): string[] {
  const seen = watch.batches.flatMap((batch) => batch.events);
  const first = seen[0];
  const last = seen.at(-1);
  const ids = new Set(seen.map(eventId));
  const from = watch.fromRevision ?? (first ? revisionOf(first) : Number.POSITIVE_INFINITY);
  const to = watch.completeTo ?? (last ? revisionOf(last) : 0);
  const missing = new Set<string>();
  for (const { key, revision } of expected) {
    const id = `${key}@${revision}`;
    if (revision >= from && revision <= to && watch.selects(key) && !ids.has(id)) missing.add(id);
  }
  return [...missing].map((id) => `reliable: ${watch.name}: ${id} is missing`);
}

/** Returns the values that a watch observed, for the write oracle. */
export function observedValues(batches: readonly WatchBatch[]) {
  return batches.flatMap(({ events }) =>
    events.flatMap((event) =>
      event.type === 'put'
        ? [{ key: event.kv.key, value: event.kv.value.toString(), modRevision: event.kv.modRevision }]
        : [],
    ),
  );
}

function keyOf(event: WatchEvent): string {
  return event.type === 'put' ? event.kv.key : event.key;
}

function revisionOf(event: WatchEvent): number {
  return event.type === 'put' ? event.kv.modRevision : event.modRevision;
}

function eventId(event: WatchEvent): string {
  return `${keyOf(event)}@${revisionOf(event)}`;
}

function contentOf(event: WatchEvent): string {
  return event.type === 'put' ? `put ${event.kv.value} v${event.kv.version}` : 'delete';
}
