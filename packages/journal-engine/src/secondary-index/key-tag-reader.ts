// Reads records by key or tag. Uses the label index to find candidate blocks, then filters their records.

import { assert } from '@robustmq/stdx/assert';
import type { KeyQuery, Offset, ReadResult, StoredRecord, TagQuery } from '@robustmq/storage-adapter';
import { StorageError } from '@robustmq/storage-adapter';
import type { Segment } from '../segment/segment.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { ShardReader } from '../shard/shard-reader.js';
import { keyHash, tagHash } from './key-tag-hash.js';
import type { OffsetRange } from './key-tag-index.js';
import type { KeyTagIndexCache } from './key-tag-index-cache.js';

const ALL = { maxRecords: Number.MAX_SAFE_INTEGER, maxBytes: Number.MAX_SAFE_INTEGER };
/** Maximum attempts for a search that races with retention or compaction. */
const ATTEMPTS_MAX = 8;

interface SegmentRange extends OffsetRange {
  readonly segment: Segment;
}

export class KeyTagReader {
  readonly #indexes: KeyTagIndexCache;
  readonly #reader: ShardReader;

  constructor(indexes: KeyTagIndexCache, reader: ShardReader) {
    this.#indexes = indexes;
    this.#reader = reader;
  }

  /** Returns the latest record of a key. In a compacted shard, returns undefined for a deleted key. */
  async byKey(log: ShardLog, { key }: KeyQuery): Promise<StoredRecord | undefined> {
    const found = await this.#retryAfterRemoval(log, () => this.#newestOf(log, key));
    const isDeletion = log.config.cleanup === 'compact' && found?.payload.length === 0;
    return isDeletion ? undefined : found;
  }

  async byTag(log: ShardLog, query: TagQuery): Promise<ReadResult> {
    const { tag, from, maxRecords, maxBytes } = query;
    const end = log.committedEnd;
    // A normal read handles an offset that is out of range.
    if (from < log.logStart || from >= end) return await this.#reader.read(log, { from, maxRecords, maxBytes });
    const wanted = ({ tags }: StoredRecord) => tags.includes(tag);
    const hash = tagHash(tag);
    const records: StoredRecord[] = [];
    let bytes = 0;
    for (const { segment, ...part } of segmentRanges(log, from, end)) {
      const index = await this.#indexes.of(log, segment, part.to);
      for (const range of index.rangesOf(hash)) {
        const begin = Math.max(range.from, from);
        const to = Math.min(range.to, part.to);
        if (begin >= to) continue;
        const left = { maxRecords: maxRecords - records.length, maxBytes: maxBytes - bytes };
        if (left.maxRecords <= 0 || left.maxBytes <= 0) return page(records, begin, log);
        // an offset within a block
        const found = await this.#reader.read(log, { from: begin as Offset, ...left }, { wanted, to });
        for (const record of found.records) bytes += record.payload.length;
        records.push(...found.records);
        assert(records.length <= maxRecords, 'the result does not exceed maxRecords');
        if (found.next < to) return page(records, found.next, log);
      }
    }
    return page(records, end, log);
  }

  async #newestOf(log: ShardLog, key: string): Promise<StoredRecord | undefined> {
    const wanted = (record: StoredRecord) => record.key === key;
    const hash = keyHash(key);
    for (const { segment, ...part } of segmentRanges(log, log.logStart, log.committedEnd).reverse()) {
      const index = await this.#indexes.of(log, segment, part.to);
      for (const range of index.rangesOf(hash).reverse()) {
        const from = Math.max(range.from, log.logStart);
        const to = Math.min(range.to, part.to);
        if (from >= to) continue;
        // an offset within a block
        const { records } = await this.#reader.read(log, { from: from as Offset, ...ALL }, { wanted, to });
        const newest = records.at(-1);
        if (newest) return newest;
      }
    }
    return undefined;
  }

  /** Runs a search, and retries it if a trim or compaction removed records in the meantime. */
  async #retryAfterRemoval<T>(log: ShardLog, search: () => Promise<T | undefined>): Promise<T | undefined> {
    for (let attempt = 1; ; attempt++) {
      const { logStart, segments } = log;
      try {
        const found = await search();
        const now = new Set(found || log.segments === segments ? segments : log.segments);
        const isReplaced = segments.some((segment) => !now.has(segment));
        if (!isReplaced || attempt >= ATTEMPTS_MAX) return found;
      } catch (error) {
        const isTrim = error instanceof StorageError && error.code === 'OFFSET_OUT_OF_RANGE' && log.logStart > logStart;
        if (!isTrim || attempt >= ATTEMPTS_MAX) throw error;
      }
    }
  }
}

const page = (records: StoredRecord[], next: number, { committedEnd }: ShardLog): ReadResult => ({
  records,
  next: next as Offset, // a block boundary or the log end
  end: committedEnd as Offset, // the log end
});

/**
 * Returns the segments that overlap an offset range, oldest first, with their ranges. Each range extends to the start
 * of the next segment, and the last range extends to `to`. The local file may end earlier if other replicas were
 * faster.
 */
function segmentRanges(log: ShardLog, from: number, to: number): SegmentRange[] {
  const { segments } = log;
  return segments.flatMap((segment, i) => {
    const end = Math.min(segments[i + 1]?.baseOffset ?? to, to);
    return end > Math.max(segment.baseOffset, from) ? [{ segment, from: segment.baseOffset, to: end }] : [];
  });
}
