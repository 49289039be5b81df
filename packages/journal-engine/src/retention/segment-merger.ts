// Merges closed segments into one new segment file that holds the latest record of each key, or else the records that
// the shard's user still needs.
//
// Invariants:
//   - By key, a record is dropped only if the same segments hold a newer one, so the latest value of a key
//     never changes. An expired tombstone is dropped only together with all records that it deletes.
//   - Offsets and timestamps are preserved. Dropped records leave gaps.
//   - The file is written under a temporary name, so a file with a segment name is complete even after a crash.
//   - The opening batch holds the producer table as of the end of the merged segments. The table could not be rebuilt
//     later, because the merge may drop the producers' batches.

import { getHeapStatistics } from 'node:v8';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { BulkPacer } from '@robustmq/stdx/internal/bulk-pacer';
import { BatchCursor } from '../batch/batch-decoder.js';
import { encodeRecord, recordBytes } from '../batch/batch-encoder.js';
import { BATCH_HEADER_BYTES, type BatchHeader, writeBatchHeader } from '../batch/batch-format.js';
import { StoredProducers } from '../batch/producer-table.js';
import { writeSidecar } from '../disk/segment-flusher.js';
import { JournalError } from '../model/errors.js';
import { readWholeSegment, type WholeSegmentDeps } from '../replica/read-whole-segment.js';
import { Segment, type SegmentName, tempFileName } from '../segment/segment.js';
import type { DirectoryFiles } from '../segment/segment-file-handles.js';
import { type KeyScan, SupersededRecords } from './superseded-records.js';

const WRITE_BYTES = 1024 * 1024;
/** The share of the heap that the keys of one merge may take. */
const KEYS_HEAP_SHARE = 1 / 16;

export interface SegmentMergerDeps extends WholeSegmentDeps {
  readonly indexIntervalBytes: number;
  readonly producersMax: number;
  readonly isStopped: () => boolean;
}

/** The name and directory of the output file. */
export interface MergedFile {
  readonly name: SegmentName;
  readonly files: DirectoryFiles;
}

export interface MergeInput {
  /** Consecutive segments in order. */
  readonly segments: readonly Segment[];
  /** Tombstones older than this are dropped. Nonzero only if `segments` starts at the beginning of the shard. */
  readonly expiredBeforeMs: number;
  /** Selects the records to drop by offset instead of by key. The last record is always kept. */
  readonly isUnneeded?: (offset: number) => boolean;
  /** Segments without a needed record, which are not read. */
  readonly skipped?: readonly Segment[];
  /** Default: full speed. */
  readonly pacer?: BulkPacer;
  /** Selects kept records whose payload, key and tags are replaced with this payload. */
  readonly standIn?: { readonly payload: Uint8Array; readonly replaces: (offset: number) => boolean };
}

interface Survey {
  readonly superseded: SupersededRecords;
  readonly lastOffset: number;
  readonly producers: Buffer;
}

export class SegmentMerger {
  readonly #deps: SegmentMergerDeps;

  constructor(deps: SegmentMergerDeps) {
    this.#deps = deps;
  }

  /**
   * Merges segments from any disks into a synced, closed segment on one disk. After a failure, the caller deletes the
   * leftover files, including the temporary one.
   */
  async merge({ name, files }: MergedFile, input: MergeInput): Promise<Segment> {
    const { segments, isUnneeded, skipped = [], pacer } = input;
    const { indexIntervalBytes } = this.#deps;
    const first = at(segments, 0);
    const last = at(segments, segments.length - 1);
    const isNext = (segment: Segment, i: number) => i === 0 || segment.baseOffset >= at(segments, i - 1).endOffset;
    assert(segments.every(isNext), 'segments are merged in order');
    const survey = await this.#survey(isUnneeded ? [last] : segments, { isByKey: !isUnneeded, pacer });
    const { producers } = survey;
    assert(isUnneeded !== undefined || skipped.length === 0, 'a merge by key reads every segment');
    const isKept = recordFilter(input, survey);
    const merged = new Segment(name, first.baseOffset);
    merged.startIndex(indexIntervalBytes);
    const output = new SegmentOutput(files, merged);
    // Save the producer table in the opening batch, because the merge may drop the batches from which it was built.
    await output.begin(producers);
    for (const segment of segments.filter((one) => one === last || !skipped.includes(one)))
      for await (const { header, batch } of this.#batchesOf(segment, pacer))
        if (header.kind === 'records') await output.add(header, liveRecords(header, batch, isKept, input.standIn));
    await output.finish();
    await files.syncAll();
    await files.move(tempFileName(merged.fileName), merged.fileName);
    assert(merged.writtenBytes === merged.bytes, 'a merged segment is fully written before it is used');
    assert(merged.endOffset <= last.endOffset, 'a merged segment ends no later than its last source');
    const lastTimestampMs = isUnneeded
      ? merged.lastTimestampMs
      : Math.max(...segments.map((segment) => segment.lastTimestampMs));
    merged.close({ end: last.endOffset, lastTimestampMs });
    await writeSidecar(files, merged, producers);
    await files.syncAll();
    return merged;
  }

  async #survey(
    segments: readonly Segment[],
    { isByKey, pacer }: { readonly isByKey: boolean; readonly pacer: BulkPacer | undefined },
  ): Promise<Survey> {
    let lastOffset = -1;
    let producers = new StoredProducers(this.#deps.producersMax);
    const scan: KeyScan = async (visit) => {
      producers = new StoredProducers(this.#deps.producersMax);
      for (const segment of segments) {
        for await (const { header, batch } of this.#batchesOf(segment, pacer)) {
          producers.take(header, batch);
          if (header.kind !== 'records') continue;
          for (const cursor = new BatchCursor(batch); !cursor.done; cursor.advance()) {
            if (isByKey) visit(cursor.key);
            lastOffset = cursor.offset;
          }
        }
      }
    };
    const superseded = await SupersededRecords.find(scan, getHeapStatistics().heap_size_limit * KEYS_HEAP_SHARE);
    return { superseded, lastOffset, producers: producers.encode() };
  }

  async *#batchesOf(segment: Segment, pacer: BulkPacer | undefined): ReturnType<typeof readWholeSegment> {
    for await (const placed of readWholeSegment(segment, this.#deps)) {
      if (this.#deps.isStopped()) throw new JournalError('UNAVAILABLE', 'the journal is closing');
      yield placed;
      if (pacer) await pacer.after(placed.batch.length);
    }
  }
}

interface LiveRecords {
  readonly records: readonly Buffer[];
  readonly hasTombstone: boolean;
}

type RecordFilter = (record: BatchCursor, timestampMs: number) => boolean;

/** The filter must be called once for each record, in order. */
function recordFilter({ isUnneeded, expiredBeforeMs }: MergeInput, { superseded, lastOffset }: Survey): RecordFilter {
  if (isUnneeded) return ({ offset }) => offset === lastOffset || !isUnneeded(offset);
  let position = 0;
  return ({ isTombstone }, timestampMs) =>
    !superseded.has(position++) && !(isTombstone && timestampMs < expiredBeforeMs);
}

function liveRecords(
  { timestampMs, baseOffset }: BatchHeader,
  batch: Buffer,
  isKept: RecordFilter,
  standIn: MergeInput['standIn'],
): LiveRecords {
  const records: Buffer[] = [];
  let hasTombstone = false;
  for (const cursor = new BatchCursor(batch); !cursor.done; cursor.advance()) {
    if (!isKept(cursor, timestampMs)) continue;
    if (standIn?.replaces(cursor.offset)) {
      records.push(encodedRecord(standIn.payload, cursor.offset - baseOffset));
      continue;
    }
    const { view, isTombstone } = cursor;
    records.push(batch.subarray(view.start, view.end));
    hasTombstone ||= isTombstone;
  }
  return { records, hasTombstone };
}

function encodedRecord({ buffer, byteOffset, length }: Uint8Array, delta: number): Buffer {
  const record = { payload: Buffer.from(buffer, byteOffset, length) };
  const encoded = Buffer.allocUnsafe(recordBytes([record]));
  encodeRecord(encoded, record, { at: 0, delta });
  return encoded;
}

/** Writes batches to the temporary file of a new segment. */
class SegmentOutput {
  readonly #files: DirectoryFiles;
  readonly #segment: Segment;
  #parts: Buffer[] = [];
  #partBytes = 0;

  constructor(files: DirectoryFiles, segment: Segment) {
    this.#files = files;
    this.#segment = segment;
  }

  async begin(producers: Buffer): Promise<void> {
    const { baseOffset } = this.#segment;
    const batch = Buffer.concat([Buffer.alloc(BATCH_HEADER_BYTES), producers]);
    await this.#put(batch, { baseOffset, timestampMs: 0, recordCount: 0, offsetSpan: 0, kind: 'opening' });
  }

  async add(header: BatchHeader, { records, hasTombstone }: LiveRecords): Promise<void> {
    if (records.length === 0) return; // leaves an offset gap
    if (hasTombstone) this.#segment.noteTombstone(header.timestampMs);
    assert(records.length <= header.recordCount, 'compaction adds no records');
    const batch = Buffer.concat([Buffer.alloc(BATCH_HEADER_BYTES), ...records]);
    await this.#put(batch, { ...header, recordCount: records.length });
  }

  async finish(): Promise<void> {
    if (this.#parts.length === 0) return;
    assert(this.#segment.bytes >= this.#partBytes, 'the buffered bytes are part of the segment');
    await this.#files.write(tempFileName(this.#segment.fileName), this.#parts, this.#segment.bytes - this.#partBytes);
    this.#segment.noteWritten(this.#segment.bytes);
    this.#parts = [];
    this.#partBytes = 0;
  }

  async #put(
    batch: Buffer,
    fields: Pick<BatchHeader, 'baseOffset' | 'timestampMs' | 'recordCount' | 'offsetSpan' | 'kind'>,
  ): Promise<void> {
    const segment = this.#segment;
    const { shardUid, epoch, generation } = segment;
    const header = { ...fields, shardUid, epoch, generation, position: segment.bytes, hasProducer: false };
    writeBatchHeader(batch, header);
    segment.extend(header, batch);
    this.#parts.push(batch);
    this.#partBytes += batch.length;
    if (this.#partBytes >= WRITE_BYTES) await this.finish();
  }
}
