// Reads a message shard, and lists the offset ranges that contain no live record.

import { GiB, MiB } from '@robustmq/stdx/byte-size';
import { type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { LivePages } from './live-pages.js';
import type { LiveSet, OffsetRange } from './live-set.js';

interface UnneededRecords {
  /** As in ReclaimRequest. */
  readonly bounds: number[];
  examinedTo: number;
  /** The payload bytes of the unneeded records that were read. */
  bytes: number;
}

interface FindUnneededDeps {
  readonly storage: Pick<ShardStorage, 'read' | 'describeShard'>;
  /** Updated when the search completes. */
  readonly livePages: LivePages;
  /** Paces the reads. May reject to end the search. */
  readonly afterPage: () => Promise<void>;
}

const PAGE = { maxRecords: 4096, maxBytes: 2 * MiB } as const;
/** A part should span several segments, because storage weighs each request alone. */
const PART_MAX = { bounds: 2 ** 20, bytes: 2 * GiB } as const;

/** Yields the ranges in parts of bounded size, at least one. Errors: StorageError. */
export async function* findUnneeded(
  id: ShardId,
  live: LiveSet,
  { storage, livePages, afterPage }: FindUnneededDeps,
): AsyncGenerator<UnneededRecords> {
  const start = Math.max(live.start, (await storage.describeShard(id)).logStart);
  let from = Math.min(live.horizon, Math.max(start, live.firstPinned));
  let part: UnneededRecords = { bounds: start < from ? [start, from] : [], examinedTo: from, bytes: 0 };
  const known = livePages.stillLive(live, from).reverse();
  const found: OffsetRange[] = [];
  while (from < live.horizon) {
    const page = known.at(-1);
    if (page && page[0] <= from) {
      known.pop();
      if (page[1] > from) found.push([from, page[1]]);
      from = Math.min(Math.max(from, page[1]), live.horizon);
      part.examinedTo = from;
      continue;
    }
    const { records, next } = await readPage(storage, id, from);
    let isAllLive = records.length > 0;
    for (const { offset, payload } of records) {
      if (live.has(offset, payload)) continue;
      isAllLive = false;
      if (part.bounds.at(-1) === offset) part.bounds[part.bounds.length - 1] = offset + 1;
      else part.bounds.push(offset, offset + 1);
      part.bytes += payload.length;
    }
    // The last page is read again, so that frequent rounds leave no small pages.
    if (isAllLive && next < live.horizon) found.push([from, next]);
    from = Math.min(next, live.horizon);
    part.examinedTo = from;
    if (part.bounds.length >= PART_MAX.bounds || part.bytes >= PART_MAX.bytes) {
      yield part;
      part = { bounds: [], examinedTo: from, bytes: 0 };
    }
    await afterPage();
  }
  livePages.remember(found, live);
  yield part;
}

/** Skips trimmed and corrupt records. The corrupt ones are kept, because a repair may restore them. */
async function readPage(storage: FindUnneededDeps['storage'], id: ShardId, from: number) {
  try {
    return await storage.read(id, { from, ...PAGE });
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    const next = error.code === 'OFFSET_OUT_OF_RANGE' ? (await storage.describeShard(id)).logStart : error.resumeOffset;
    if (next === undefined || next <= from) throw error;
    return { records: [], next };
  }
}
