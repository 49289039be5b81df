// Reads records of a shard: the newest from memory, the others from their segment files.
//
// Invariants:
//   - Nothing at or beyond the committedEnd of the moment of the call is returned.
//   - Bytes from a file are checked before anything in them is returned; a damaged range is an error that names it,
//     never a gap.
//   - What is not on this disk, or is damaged here, is read from a disk that holds it, or else from its objects.
//   - Gaps left by compaction are passed over, and so is what a restore did not find; `next` tells where to go on.
//   - The end that is told is that of the moment of the answer: what was replaced meanwhile may be missing, and what
//     replaced it lies before that end.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { firstWhere } from '@robustmq/stdx/first-where';
import type { Offset, ReadOptions, ReadResult } from '@robustmq/storage-adapter';
import { StorageError } from '@robustmq/storage-adapter';
import { BatchCursor } from '../batch/batch-decoder.js';
import { readHeader } from '../batch/batch-format.js';
import { JournalError } from '../model/errors.js';
import type { RemoteSegments } from '../replica/remote-segments.js';
import type { CorruptRange, Segment } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-files.js';
import type { SegmentIndexes } from '../segment/segment-indexes.js';
import { type SegmentBytes, scanDurable } from '../segment/segment-scan.js';
import { isReadFromTier, type TieredSegments } from '../segment/tiered-segments.js';
import { Page, type RecordFilter } from './read-page.js';
import type { ShardLog } from './shard-log.js';

const CHUNK_BYTES_MIN = 64 * 1024;
const CHUNK_BYTES_MAX = 1024 * 1024;
const STALLS_MAX = 8;

/** Bounds of a read that its caller knows from an index. */
export interface ReadWithin {
  readonly wanted?: RecordFilter;
  /** Records at and behind this offset are not looked at. */
  readonly to?: number;
}

export class ShardReader {
  readonly #files: SegmentFiles;
  readonly #indexes: SegmentIndexes;
  readonly #tier: TieredSegments;
  readonly #remote: RemoteSegments | undefined;

  constructor(
    { files, indexes, tier }: { files: SegmentFiles; indexes: SegmentIndexes; tier: TieredSegments },
    remote?: RemoteSegments,
  ) {
    this.#files = files;
    this.#tier = tier;
    this.#indexes = indexes;
    this.#remote = remote;
  }

  async read(log: ShardLog, options: ReadOptions, { wanted, to }: ReadWithin = {}): Promise<ReadResult> {
    const { committedEnd } = log;
    assertInRange(log, options.from, committedEnd);
    const end = to ?? committedEnd;
    assert(end <= committedEnd, 'callers ask for committed records only');
    const page = new Page(options, end, wanted);
    let stalls = 0;
    while (!page.full && page.next < end) {
      const tailStart = log.tail.start;
      if (tailStart !== undefined && page.next >= tailStart) {
        if (page.addFromMemory(log.tail.from(page.next)) === 'more') page.skipTo(end);
      } else {
        const before = page.next;
        await this.#readFile(log, page, options.maxBytes);
        stalls = page.next > before ? 0 : stalls + 1;
        // One stall is a race with the flusher or with compaction; more mean that the bytes are not there.
        if (stalls > STALLS_MAX) throw corrupt(log, segmentOf(log, page.next), page.next);
      }
    }
    // that of now: what was replaced meanwhile lies before it
    return { end: log.committedEnd as Offset, ...page.result };
  }

  /** The first offset appended at or after a time; the end when there is none. */
  async offsetAtTime(log: ShardLog, timestampMs: number): Promise<number> {
    const end = log.committedEnd;
    const segment = log.segments.find((candidate) => !candidate.isEmpty && candidate.lastTimestampMs >= timestampMs);
    // Batches that other disks have committed and this one has not yet are in memory, and in no segment here.
    if (!segment) return this.#clamp(log, timeInTail(log, timestampMs, end));
    if (segment.baseOffset >= end) return end;
    const cached = log.tail.start;
    if (cached !== undefined && cached <= segment.baseOffset)
      return this.#clamp(log, timeInTail(log, timestampMs, end));
    // Retention asks every minute, and most often about a time before the oldest record: that costs no read.
    const { firstTimestampMs = 0, generation } = segment;
    if (firstTimestampMs >= timestampMs && generation === 0) return this.#clamp(log, segment.baseOffset);
    if (this.#remote && !segment.isLocal && segment.holders.length > 0) {
      const [batch] = await this.#remote.read(segment, { timestampMs }, 1);
      const found = batch ? firstOffset(batch, readHeader(batch)?.baseOffset ?? end) : segment.endOffset;
      return this.#clamp(log, Math.min(end, found));
    }
    const index = await this.#indexes.of(segment);
    const from = index.offsetBefore(timestampMs) ?? segment.baseOffset;
    for await (const step of scanDurable(this.#bytesOf(segment), segment, { from: index.positionOf(from) })) {
      if (step.kind === 'damage') continue; // the reader of those records is told
      const { recordCount, timestampMs: appendedMs, baseOffset } = step.header;
      if (recordCount > 0 && appendedMs >= timestampMs)
        return this.#clamp(log, Math.min(end, firstOffset(step.batch, baseOffset)));
    }
    return this.#clamp(log, timeInTail(log, timestampMs, end));
  }

  #clamp(log: ShardLog, offset: number): number {
    return Math.max(offset, log.logStart);
  }

  /** Adds what one segment file has from page.next on, up to the page's bounds or the file's end. */
  async #readFile(log: ShardLog, page: Page, maxBytes: number): Promise<void> {
    const segment = segmentOf(log, page.next);
    const isDamaged = segment.corrupt.some(({ from, to }) => page.next >= from && page.next < to);
    if (this.#remote && segment.holders.length > 0 && (!segment.isLocal || isDamaged)) {
      try {
        return await this.#readElsewhere(log, page, segment, maxBytes);
      } catch (error) {
        if (!(error instanceof StorageError)) throw error;
        if (!segment.tier) return page.stopAt(() => error);
      }
    }
    const isTiered = isReadFromTier(segment);
    if (!isTiered && isDamaged) return page.stopAt(() => corrupt(log, segment, page.next));
    const { bytes } = segment;
    try {
      const outcome = await this.#addBatches(page, segment, maxBytes);
      if (outcome !== 'read') return this.#meetDamage(page, log, { segment, range: outcome, isTiered });
      if (page.full) return;
    } catch (error) {
      // Retention or compaction may have taken the file away meanwhile, or it is in the object store only.
      assertInRange(log, page.next, page.end);
      if (segmentOf(log, page.next) !== segment || isTiered !== isReadFromTier(segment)) return;
      if (this.#remote && segment.holders.length > 0 && !isTiered) {
        segment.noteElsewhere();
        return await this.#remote.refresh(segment);
      }
      return page.stopAt(() => (error instanceof StorageError ? error : unreadable(log, segment, error)));
    }
    // The segment is read to its end: go on in the next one, or in memory.
    const complete = segment.state === 'closed' || segment.sealEnd === segment.endOffset;
    // Compaction may have left a gap.
    if (complete && bytes === segment.bytes) page.skipTo(Math.min(nextAfter(log, segment), page.end));
  }

  /** Names the damaged range to the reader; where there is another place to read from, it is read there next. */
  #meetDamage(
    page: Page,
    log: ShardLog,
    {
      segment,
      range,
      isTiered,
    }: { readonly segment: Segment; readonly range: CorruptRange; readonly isTiered: boolean },
  ): void {
    if (isTiered) {
      this.#tier.distrust(segment);
      page.stopAt(() => corruptObject(log, segment, range));
      return;
    }
    segment.markCorrupt(range.from, range.to);
    page.skipTo(range.from); // compaction may have left a gap before it
    const isElsewhere = segment.tier !== undefined || (this.#remote && segment.holders.length > 0);
    if (!isElsewhere) page.stopAt(() => corrupt(log, segment, page.next));
  }

  #bytesOf(segment: Segment): SegmentBytes {
    return isReadFromTier(segment) ? this.#tier.bytesOf(segment) : this.#files;
  }

  /** Reads from another disk what this one has not, or has damaged. */
  async #readElsewhere(log: ShardLog, page: Page, segment: Segment, maxBytes: number): Promise<void> {
    const batches = (await this.#remote?.read(segment, { offset: page.next }, maxBytes)) ?? [];
    for (const batch of batches) if (page.add(batch) === 'full') return;
    const last = batches.at(-1) && readHeader(batches.at(-1) as Buffer); // just tested
    const end = last ? last.baseOffset + last.offsetSpan : nextAfter(log, segment);
    page.skipTo(Math.min(end, page.end)); // compaction may have left a gap
  }

  /**
   * Adds the batches of a segment to the page. Damage before the page does not matter; damage to records that the page
   * wants next ends it.
   */
  async #addBatches(page: Page, segment: Segment, maxBytes: number): Promise<'read' | CorruptRange> {
    const index = await this.#indexes.of(segment);
    const entry = index.entryFor(page.next);
    const chunkBytes = Math.min(CHUNK_BYTES_MAX, Math.max(CHUNK_BYTES_MIN, maxBytes));
    const source = this.#bytesOf(segment);
    let intactTo = entry?.offset ?? segment.baseOffset;
    let damaged = false;
    for await (const step of scanDurable(source, segment, { from: entry?.position ?? 0, chunkBytes })) {
      if (step.kind === 'damage') {
        damaged = true;
        continue;
      }
      const { baseOffset, offsetSpan } = step.header;
      if (damaged && baseOffset > page.next) return { from: intactTo, to: baseOffset };
      damaged = false;
      intactTo = baseOffset + offsetSpan;
      if (page.add(step.batch) === 'full') return 'read';
    }
    return damaged ? { from: intactTo, to: segment.endOffset } : 'read';
  }
}

function segmentOf(log: ShardLog, offset: number): Segment {
  const { segments } = log;
  const behind = firstWhere(0, segments.length, (index) => at(segments, index).baseOffset > offset);
  // An empty segment has the base of the one behind it, so the last one that begins at or before has the offset.
  const found = segments[behind - 1];
  if (!found) throw new StorageError('OFFSET_OUT_OF_RANGE', `offset ${offset} of shard ${log.id} is gone`);
  return found;
}

/**
 * The offset where a reader goes on behind a segment: at its end, also when compaction has just replaced it by one that
 * reaches further. Otherwise the beginning of the next segment, because a restore did not find the records between. A
 * reader that was overtaken by a trim is told so.
 */
function nextAfter(log: ShardLog, { endOffset }: Segment): number {
  const next = log.segments.find((one) => one.endOffset > endOffset || one.baseOffset >= endOffset);
  const from = Math.max(endOffset, next?.baseOffset ?? endOffset);
  if (from > endOffset) assertInRange(log, endOffset, from);
  return from;
}

function assertInRange(log: ShardLog, offset: number, end: number): void {
  if (offset < log.logStart || offset > end)
    throw new StorageError(
      'OFFSET_OUT_OF_RANGE',
      `offset ${offset} of shard ${log.id}, which holds ${log.logStart} to ${end}`,
    );
}

function timeInTail(log: ShardLog, timestampMs: number, end: number): number {
  const batch = log.tail.firstAtTime(timestampMs);
  return Math.min(end, batch?.baseOffset ?? end);
}

function firstOffset(batch: Buffer, baseOffset: number): number {
  const cursor = new BatchCursor(batch);
  return cursor.done ? baseOffset : cursor.offset;
}

function unreadable(log: ShardLog, segment: Segment, cause: unknown): StorageError {
  return new StorageError('FAILED', `shard ${log.id}: ${segment.fileName} cannot be read: ${errorMessage(cause)}`, {
    cause,
  });
}

function corrupt(log: ShardLog, segment: Segment, offset: number): StorageError {
  const known = segment.corrupt.find(({ from, to }) => offset >= from && offset < to);
  const range = known ? `offsets ${known.from} to ${known.to - 1}` : `offset ${offset} on`;
  const advice = known ? `restore the file, or go on reading at ${known.to}` : 'restore the file';
  const message = `shard ${log.id}: ${range} cannot be read, ${segment.fileName} is damaged; ${advice}`;
  return new StorageError('FAILED', message, { cause: new JournalError('CORRUPT', message), goOnAt: known?.to });
}

function corruptObject(log: ShardLog, { tier }: Segment, { from, to }: CorruptRange): StorageError {
  const place = tier?.objects ?? 'of the segment'; // it was read from there
  const message = `shard ${log.id}: offsets ${from} to ${to - 1} cannot be read, the objects below ${place} are damaged; restore them, or go on reading at ${to}`;
  return new StorageError('FAILED', message, { cause: new JournalError('CORRUPT', message) });
}
