// The in-memory state of one segment. Its file is a sequence of batches (batch/batch-format.ts) that starts with the
// opening batch.
//
// Invariants:
//   - A segment has one writer epoch. (shardUid, epoch) is never reused, even after a restart.
//   - writtenBytes <= bytes, because batches are written to the file in order after they are durable in the WAL.
//   - Batches are contiguous in bytes. A gap in offsets results from compaction or corruption.
//   - A closed segment is immutable. Compaction writes a new generation.
//   - The file of a closed segment may be longer than `bytes`, if this replica stored batches that never reached a
//     quorum.
//   - Once a closed segment has its sidecar, its index and producer table are freed, because there may be thousands of
//     such segments.

import { assert } from '@robustmq/stdx/assert';
import { type BatchHeader, extendDigest } from '../batch/batch-format.js';
import type { Slab } from '../batch/batch-memory-pool.js';
import type { Replica, SegmentRecord, TierLocation } from '../model/meta-records.js';
import { SparseIndex } from './sparse-index.js';

/** An offset range whose bytes are corrupt. It is never skipped silently. */
export interface CorruptRange {
  readonly from: number;
  readonly to: number;
}

/** A durable batch that is waiting to be written to the segment file. */
export interface UnwrittenBatch {
  readonly buffer: Buffer;
  readonly position: number;
  /** The slab that holds the bytes, if they are pooled. */
  readonly slab?: Slab | undefined;
  /** Whether the batch has been written to the segment file. */
  written: boolean;
}

export interface SegmentName {
  readonly shardUid: number;
  readonly epoch: number;
  readonly generation: number;
}

/** The size, end offset and digest of a segment. */
export interface SegmentExtent {
  readonly bytes: number;
  readonly endOffset: number;
  readonly digest: number;
}

/** The final end of a closed segment according to the metadata. */
type ClosedEnd = Pick<SegmentRecord, 'end' | 'bytes' | 'digest' | 'firstTimestampMs' | 'lastTimestampMs'>;

/** A segment, whether it is stored locally, on other disks or in the object store. */
export class Segment {
  readonly shardUid: number;
  readonly epoch: number;
  readonly generation: number;
  readonly baseOffset: number;
  readonly fileName: string;
  /** The size of the opening batch, which holds the producer table. Undefined until it is written or read. */
  openingBytes: number | undefined;
  #state: 'open' | 'closed' = 'open';
  #openedAtMs = 0;
  #index: SparseIndex | undefined;
  #corrupt: readonly CorruptRange[] = [];
  readonly #unwritten: UnwrittenBatch[] = [];
  #holders: readonly Replica[] = [];
  #isLocal = true;
  #tier: TierLocation | undefined;
  #oldestTombstoneMs: number | undefined;
  #endOffset: number;
  #bytes = 0;
  #writtenBytes = 0;
  #sidecarBytes = 0;
  #digest = 0;
  #firstTimestampMs: number | undefined;
  #lastTimestampMs = 0;
  #sealEnd: number | undefined;
  #producersAtEnd: Buffer | undefined;
  #discarded = false;

  constructor(name: SegmentName, baseOffset: number) {
    assert(baseOffset >= 0, 'the base offset is not negative');
    this.shardUid = name.shardUid;
    this.epoch = name.epoch;
    this.generation = name.generation;
    this.baseOffset = baseOffset;
    this.#endOffset = baseOffset;
    this.fileName = segmentFileName(name);
  }

  /**
   * Creates a closed segment from its metadata record without reading it. Its file, if any, is assumed to be complete.
   */
  static closed(shardUid: number, record: SegmentRecord): Segment {
    const { epoch, generation, base, bytes = 0, end = base } = record;
    assert(record.state === 'closed', 'the segment record is closed');
    const segment = new Segment({ shardUid, epoch, generation }, base);
    segment.advanceTo({ bytes, endOffset: end });
    segment.close(record);
    segment.noteRecord(record);
    segment.noteWritten(bytes);
    segment.noteSidecar(bytes); // a missing sidecar is rebuilt on demand
    return segment;
  }

  get state(): 'open' | 'closed' {
    return this.#state;
  }

  /** The offset below which all records are durable, in the WAL or in the file. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /** The durable size. The file may be shorter. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The bytes written to the file, whether synced or not. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** The bytes covered by the latest sidecar. */
  get sidecarBytes(): number {
    return this.#sidecarBytes;
  }

  /** The digest of all batch headers; see extendDigest(). */
  get digest(): number {
    return this.#digest;
  }

  get firstTimestampMs(): number | undefined {
    return this.#firstTimestampMs;
  }

  get lastTimestampMs(): number {
    return this.#lastTimestampMs;
  }

  /** The offset at which the segment is or will be closed. Undefined while it accepts batches. */
  get sealEnd(): number | undefined {
    return this.#sealEnd;
  }

  /** The encoded producer table as of sealEnd. Freed once the sidecar is written. */
  get producersAtEnd(): Buffer | undefined {
    return this.#producersAtEnd;
  }

  /** When the segment was opened, on the monotonic clock. */
  get openedAtMs(): number {
    return this.#openedAtMs;
  }

  /** The sparse index. Undefined for a closed segment whose index is not loaded. */
  get index(): SparseIndex | undefined {
    return this.#index;
  }

  get corrupt(): readonly CorruptRange[] {
    return this.#corrupt;
  }

  /** The batches that are durable in the WAL but not yet in the file, in position order. */
  get unwritten(): readonly UnwrittenBatch[] {
    return this.#unwritten;
  }

  /** The other disks with a complete replica of the closed segment. */
  get holders(): readonly Replica[] {
    return this.#holders;
  }

  /** Whether this node has the segment. Otherwise readers use the holders. */
  get isLocal(): boolean {
    return this.#isLocal;
  }

  /** The segment's location in the object store, once the metadata records it (tier/). */
  get tier(): TierLocation | undefined {
    return this.#tier;
  }

  /** The append time of the oldest tombstone that compaction left in the segment. */
  get oldestTombstoneMs(): number | undefined {
    return this.#oldestTombstoneMs;
  }

  get isEmpty(): boolean {
    return this.#endOffset === this.baseOffset;
  }

  /** Appends the next batch. */
  extend(header: Pick<BatchHeader, 'position' | 'baseOffset' | 'offsetSpan' | 'timestampMs'>, batch: Buffer): void {
    const { position, baseOffset, offsetSpan, timestampMs } = header;
    assert(this.#state === 'open', 'a closed segment accepts no batches');
    assert(position === this.#bytes, 'a batch starts where the previous one ends');
    assert(baseOffset >= this.#endOffset, 'batches do not overlap');
    this.#bytes += batch.length;
    this.#digest = extendDigest(this.#digest, batch);
    this.#endOffset = baseOffset + offsetSpan;
    if (offsetSpan > 0) this.#firstTimestampMs ??= timestampMs; // an opening batch has no records
    this.#lastTimestampMs = Math.max(this.#lastTimestampMs, timestampMs);
    this.#index?.add(baseOffset, position, timestampMs);
  }

  /** Starts indexing the appended batches. */
  startIndex(intervalBytes: number): void {
    this.#index = new SparseIndex(intervalBytes);
  }

  noteOpened(nowMs: number): void {
    assert(this.#state === 'open', 'a closed segment is not opened again');
    this.#openedAtMs = nowMs;
  }

  /** Queues a batch that is durable in the WAL for writing to the file. */
  addUnwritten(batch: UnwrittenBatch): void {
    const last = this.#unwritten.at(-1);
    assert(last === undefined || last.position < batch.position, 'unwritten batches are in position order');
    this.#unwritten.push(batch);
  }

  /** Removes and returns the first `count` unwritten batches. */
  takeUnwritten(count: number): readonly UnwrittenBatch[] {
    return this.#unwritten.splice(0, count);
  }

  /** Skips a range without intact batches, so that the next batch is expected at the given position and offset. */
  advanceTo({
    bytes,
    endOffset,
    digest = this.#digest,
  }: Omit<SegmentExtent, 'digest'> & { readonly digest?: number }): void {
    assert(this.#state === 'open', 'a closed segment accepts no batches');
    assert(bytes >= this.#bytes && endOffset >= this.#endOffset, 'a segment never shrinks');
    this.#bytes = bytes;
    this.#endOffset = endOffset;
    this.#digest = digest;
  }

  /** Restores the state of the file prefix that a sidecar covers. */
  restore(sidecar: SegmentExtent & Pick<Segment, 'firstTimestampMs' | 'lastTimestampMs' | 'index'>): void {
    assert(this.#bytes === 0, 'a sidecar is restored into an empty segment');
    this.advanceTo(sidecar);
    this.#firstTimestampMs = sidecar.firstTimestampMs;
    this.#lastTimestampMs = sidecar.lastTimestampMs;
    this.#sidecarBytes = sidecar.bytes;
    this.#index = sidecar.index;
  }

  /** Records that the first `bytes` bytes are in the file. */
  noteWritten(bytes: number): void {
    this.#writtenBytes = Math.min(this.#bytes, bytes); // the segment may have been truncated meanwhile
    this.#freeIfInSidecar();
  }

  /** Records that a sidecar covers the first `bytes` bytes. */
  noteSidecar(bytes: number): void {
    this.#sidecarBytes = Math.min(this.#bytes, bytes); // the segment may have been truncated meanwhile
    this.#freeIfInSidecar();
  }

  /** Frees the state of a closed segment that readers can reload from its sidecar or rebuild by a scan. */
  #freeIfInSidecar(): void {
    if (this.#state !== 'closed' || this.#sidecarBytes !== this.#bytes) return;
    // Free nothing until the file is complete, because a rebuild scans the file.
    if (this.#writtenBytes < this.#bytes) return;
    this.#producersAtEnd = undefined;
    // Keep the index of a corrupt segment, because rebuilding it would have to scan the corrupt range.
    if (this.#corrupt.length === 0) this.#index = undefined;
  }

  /** Copies the tier location and the tombstone time from the metadata record. */
  noteRecord({ tier, oldestTombstoneMs }: Pick<SegmentRecord, 'tier' | 'oldestTombstoneMs'>): void {
    this.#tier = tier;
    this.#oldestTombstoneMs = oldestTombstoneMs;
  }

  /** Records the append time of a tombstone that compaction left in the segment. */
  noteTombstone(timestampMs: number): void {
    this.#oldestTombstoneMs ??= timestampMs;
  }

  noteHolders(holders: readonly Replica[]): void {
    this.#holders = holders;
  }

  /** Moves a holder to the front, so that readers try it first. */
  preferHolder(holder: Replica): void {
    this.#holders = this.#holders.toSorted((a, b) => Number(b === holder) - Number(a === holder));
  }

  /** Marks the segment as missing or unreadable on this node. */
  noteElsewhere(): void {
    this.#isLocal = false;
  }

  /** Marks the segment as stored only in the object store. */
  leaveToTier(): void {
    assert(this.#tier !== undefined, 'a file is dropped only after its segment is tiered');
    this.#isLocal = false;
    this.#holders = [];
    this.#corrupt = [];
    this.#index = undefined;
    this.#producersAtEnd = undefined;
    this.#sidecarBytes = this.#bytes;
  }

  /** Seals the segment at `end`, with the producer table as of that offset. */
  seal(end: number, producers: Buffer): void {
    assert(end >= this.baseOffset, 'a segment does not end before it starts');
    this.#sealEnd = end;
    this.#producersAtEnd = producers;
    this.#freeIfInSidecar();
  }

  /**
   * Closes the segment. If the metadata has an earlier end, truncates the segment there. Batches after that end are not
   * part of the log on any replica. Their bytes may stay in the file but are never read.
   */
  close(final: ClosedEnd = {}, producersAtEnd = this.#producersAtEnd): void {
    const { bytes = this.#bytes, end = this.#endOffset, digest = this.#digest } = final;
    assert(bytes <= this.#bytes, 'a segment is truncated within its size');
    assert(end >= this.baseOffset, 'a segment does not end before it starts');
    if (bytes < this.#bytes) {
      // The index includes batches beyond the new end. Drop it, so that the next reader rebuilds it.
      this.#index = undefined;
      this.#sidecarBytes = bytes;
      this.#bytes = bytes;
      this.#writtenBytes = Math.min(this.#writtenBytes, bytes);
    }
    this.#digest = digest;
    this.#endOffset = end; // in a compacted segment the end may be beyond the last batch
    this.#firstTimestampMs = final.firstTimestampMs ?? this.#firstTimestampMs;
    this.#lastTimestampMs = final.lastTimestampMs ?? this.#lastTimestampMs;
    this.#sealEnd = end;
    this.#producersAtEnd = producersAtEnd;
    this.#state = 'closed';
    this.#freeIfInSidecar();
  }

  /** Whether the segment is no longer read, so that its unwritten batches can be dropped. */
  get isDiscarded(): boolean {
    return this.#discarded;
  }

  discard(): void {
    this.#discarded = true;
    for (const batch of this.#unwritten) batch.written = true; // the flusher releases their budget
  }

  /** Clears the corrupt ranges after the file has been replaced with an intact copy. */
  clearCorruptRanges(): void {
    this.#corrupt = [];
    this.#index = undefined;
    // The producer table is needed only for the sidecar, which cannot be written without an index.
    this.#producersAtEnd = undefined;
  }

  /** Adds a corrupt range, unless it is already known. */
  markCorrupt(from: number, to: number): void {
    assert(from <= to, 'a corrupt range does not end before it starts');
    if (this.#corrupt.some((known) => known.from <= from && to <= known.to)) return;
    this.#corrupt = [...this.#corrupt, { from, to }];
  }
}

export const sizeOf = (segments: readonly Segment[]): number => segments.reduce((sum, { bytes }) => sum + bytes, 0);

const FILE_NAME = /^(\d{10})-(\d{10})-(\d{4,10})\.(log|idx|lbl)$/;

/** `<shardUid>-<epoch>-<generation>.log` */
export function segmentFileName({ shardUid, epoch, generation }: SegmentName): string {
  return `${digits(shardUid, 10)}-${digits(epoch, 10)}-${digits(generation, 4)}.log`;
}

export function sidecarFileName(logFileName: string): string {
  return logFileName.replace(/\.log$/, '.idx');
}

/** Returns the name of the key and tag index file (secondary-index/key-tag-index.ts). */
export function labelFileName(logFileName: string): string {
  return logFileName.replace(/\.log$/, '.lbl');
}

/** Returns the names of all files of a segment, which are deleted together. */
export function filesOfSegment(logFileName: string): string[] {
  return [logFileName, sidecarFileName(logFileName), labelFileName(logFileName)];
}

/**
 * Returns the name without its extension, which all files of a segment share. A temporary file has a different stem.
 */
export function stemOf(fileName: string): string {
  return fileName.replace(/\.(log|idx|lbl)$/, '');
}

/** Returns the temporary name of a file that is being written. Startup deletes such files. */
export function tempFileName(fileName: string): string {
  return `${fileName}.tmp`;
}

export function parseSegmentFileName(name: string): SegmentName | undefined {
  const match = FILE_NAME.exec(name);
  if (!match) return undefined;
  const [, shardUid, epoch, generation] = match;
  return { shardUid: Number(shardUid), epoch: Number(epoch), generation: Number(generation) };
}

const digits = (value: number, width: number) => String(value).padStart(width, '0');
