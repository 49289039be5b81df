// Reads the records that an index in memory points to.
//
// Storage reads and verifies a whole batch even for one record, and returns a view of it. So records that are close
// together share a read, in whatever order they are wanted, and each payload is copied.

import { at } from '@robustmq/stdx/at';
import { MiB } from '@robustmq/stdx/byte-size';
import { parseOffset, type ShardId } from '@robustmq/storage-adapter';
import { readRecords } from '../losses/read-skipping-lost-records.js';

interface IndexEntry {
  readonly offset: number;
  readonly bytes: number;
}

/** `gone`: a later record has replaced it. `lost`: storage has lost it, which has been reported. */
export type IndexedPayload = Buffer | 'gone' | 'lost';

type Result = PromiseSettledResult<IndexedPayload>;
type Source = Parameters<typeof readRecords>[0];

/** The span of one read. Beyond it, the unwanted records cost more than a second read. */
const SPAN_MAX = { records: 1024, bytes: MiB };
/** Hides the round trips to remote storage, and bounds the pages in memory. */
const READS_MAX = 8;

/** Returns a result for each entry, in the same order. A StorageError affects only the entries of its read. */
export async function readIndexedRecords(
  source: Source,
  shard: ShardId,
  entries: readonly IndexEntry[],
): Promise<Result[]> {
  const results = new Map<number, Result>();
  const spans = spansOf(entries);
  const readSpans = async (): Promise<void> => {
    for (let rest of spans)
      while (rest.length > 0) {
        const found = await readFirst(source, shard, rest);
        for (const [i, result] of found.entries()) results.set(at(rest, i).offset, result);
        rest = rest.slice(found.length);
      }
  };
  await Promise.all(Array.from({ length: READS_MAX }, readSpans));
  return entries.map(({ offset }) => results.get(offset) as Result); // each entry is in a span
}

/** Groups the entries in offset order. The records in between are assumed to be as large as a span's first. */
function* spansOf(entries: readonly IndexEntry[]): Generator<IndexEntry[]> {
  let span: IndexEntry[] = [];
  let end = 0;
  for (const entry of entries.toSorted((a, b) => a.offset - b.offset)) {
    if (entry.offset >= end) {
      if (span.length > 0) yield span;
      span = [];
      end = entry.offset + Math.min(SPAN_MAX.records, SPAN_MAX.bytes / entry.bytes);
    }
    span.push(entry);
  }
  if (span.length > 0) yield span;
}

/** Makes one read. Returns the results of the entries that it has reached, which are at least one. */
async function readFirst(source: Source, shard: ShardId, span: readonly IndexEntry[]): Promise<Result[]> {
  const from = parseOffset(at(span, 0).offset);
  const maxRecords = at(span, span.length - 1).offset + 1 - from;
  const maxBytes = Math.min(SPAN_MAX.bytes, maxRecords * Math.max(...span.map(({ bytes }) => bytes)));
  try {
    const { records, next, isLost } = await readRecords(source, shard, { from, maxRecords, maxBytes });
    const payloads = new Map<number, Buffer>(records.map(({ offset, payload }) => [offset, payload]));
    return span
      .filter(({ offset }) => offset === from || offset < next)
      .map(({ offset }) => {
        const payload = payloads.get(offset);
        return { status: 'fulfilled', value: payload ? Buffer.from(payload) : isLost ? 'lost' : 'gone' };
      });
  } catch (reason) {
    return span.map(() => ({ status: 'rejected', reason }));
  }
}
