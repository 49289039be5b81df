// Scans a segment file and verifies each batch.

import { assert } from '@robustmq/stdx/assert';
import { BATCH_HEADER_BYTES, BATCH_MAGIC, type BatchHeader, bodyIsIntact, readHeader } from '../batch/batch-format.js';
import type { Segment } from './segment.js';

const CHUNK_BYTES = 256 * 1024;
const FIRST_CHUNK_BYTES = 64 * 1024;
const MAGIC = Buffer.alloc(4);
MAGIC.writeUInt32BE(BATCH_MAGIC);

/** The source of a segment's bytes: its file or its objects. */
export interface SegmentBytes {
  /** Fills `into` from a position. Returns fewer bytes only at the end of the data. */
  read(fileName: string, into: Uint8Array, position: number): Promise<number>;
}

export type ScanStep =
  | { readonly kind: 'batch'; readonly header: BatchHeader; readonly batch: Buffer; readonly position: number }
  /** Corrupt data starts at this position. */
  | { readonly kind: 'damage'; readonly position: number };

export interface ScanRange {
  readonly from: number;
  /** The exclusive end position. */
  readonly to: number;
  readonly chunkBytes?: number;
}

/**
 * Yields every batch in [from, to). Yields one `damage` step per corrupt range, and resumes at the next header that is
 * valid for its position in this segment.
 */
export async function* scanSegment(
  files: SegmentBytes,
  segment: Segment,
  { from, to, chunkBytes = CHUNK_BYTES }: ScanRange,
): AsyncGenerator<ScanStep> {
  const window = new FileWindow(files, segment.fileName, { to, chunkBytes });
  let position = from;
  assert(from >= 0, 'the scan position is not negative');
  while (position < to) {
    const batch = await batchAt(window, segment, position);
    if (batch) {
      yield { kind: 'batch', position, ...batch };
      position += batch.batch.length;
      continue;
    }
    yield { kind: 'damage', position };
    position = await findBatch(window, segment, position + 1);
  }
}

/**
 * Like scanSegment(), but also yields copies of the durable batches that are not yet in the file. On a full or failed
 * disk, those can stay in memory for a long time.
 */
export async function* scanDurable(
  files: SegmentBytes,
  segment: Segment,
  { from, chunkBytes }: Omit<ScanRange, 'to'>,
): AsyncGenerator<ScanStep> {
  const { bytes, writtenBytes } = segment;
  const to = Math.min(bytes, writtenBytes);
  const waiting = to === bytes ? [] : segment.unwritten.filter(({ position }) => position >= to && position < bytes);
  for (const { slab } of waiting) slab?.hold(); // they may be flushed and released during the scan
  try {
    yield* scanSegment(files, segment, { from, to, ...(chunkBytes === undefined ? {} : { chunkBytes }) });
    for (const { buffer, position } of waiting) {
      const header = position < from ? undefined : readHeader(buffer);
      if (header) yield { kind: 'batch', header, batch: Buffer.from(buffer), position };
    }
  } finally {
    for (const { slab } of waiting) slab?.release();
  }
}

/**
 * Returns a reader for all bytes of a closed segment, including batches that are still in memory because the disk
 * failed.
 */
export function allBytesOf(segment: Segment, files: SegmentBytes): SegmentBytes {
  return {
    read: async (fileName, into, position) => {
      const inFile = Math.max(0, Math.min(into.length, segment.writtenBytes - position));
      let filled = inFile > 0 ? await files.read(fileName, into.subarray(0, inFile), position) : 0;
      if (filled < inFile) return filled;
      for (const { buffer, position: begin } of segment.unwritten) {
        const at = position + filled - begin;
        if (at < 0) break;
        if (at < buffer.length) filled += buffer.copy(into, filled, at);
      }
      return filled;
    },
  };
}

async function batchAt(window: FileWindow, segment: Segment, position: number) {
  const head = await window.bytes(position, BATCH_HEADER_BYTES);
  const header = head && headerOf(head, segment, position);
  if (!header) return undefined;
  const batch = await window.bytes(position, BATCH_HEADER_BYTES + header.bodyBytes);
  return batch && bodyIsIntact(batch) ? { header, batch } : undefined;
}

/** Returns the header if it belongs to this position of this segment. */
function headerOf(bytes: Buffer, segment: Segment, position: number): BatchHeader | undefined {
  const header = readHeader(bytes);
  const here =
    header &&
    header.shardUid === segment.shardUid &&
    header.epoch === segment.epoch &&
    header.generation === segment.generation &&
    header.position === position;
  return here ? header : undefined;
}

/** Returns the position of the first valid batch at or after `start`, or the end of the range. */
async function findBatch(window: FileWindow, segment: Segment, start: number): Promise<number> {
  for (let position = start; ; position++) {
    const found = await window.indexOf(MAGIC, position);
    if (found === undefined) return window.to;
    position = found;
    if (await batchAt(window, segment, position)) return position;
  }
}

/**
 * A read buffer over a segment file. The first chunk is small, to suit short reads, and the size doubles with each
 * read.
 */
class FileWindow {
  readonly to: number;
  readonly #files: SegmentBytes;
  readonly #name: string;
  readonly #chunkBytesMax: number;
  #chunkBytes: number;
  #start = 0;
  #chunk: Buffer = Buffer.alloc(0);
  #fileEnd = Number.POSITIVE_INFINITY;

  constructor(files: SegmentBytes, name: string, range: { readonly to: number; readonly chunkBytes: number }) {
    this.#files = files;
    this.#name = name;
    this.to = range.to;
    this.#chunkBytesMax = range.chunkBytes;
    this.#chunkBytes = Math.min(FIRST_CHUNK_BYTES, range.chunkBytes);
  }

  /** Returns a view of the bytes, or undefined if they extend beyond `to` or the end of the file. */
  async bytes(position: number, length: number): Promise<Buffer | undefined> {
    if (position + length > Math.min(this.to, this.#fileEnd)) return undefined;
    const at = position - this.#start;
    if (at < 0 || at + length > this.#chunk.length) {
      await this.#load(position, Math.max(length, this.#chunkBytes));
      this.#chunkBytes = Math.min(this.#chunkBytes * 2, this.#chunkBytesMax);
    }
    const start = position - this.#start;
    return start + length <= this.#chunk.length ? this.#chunk.subarray(start, start + length) : undefined;
  }

  /** Returns the next position of a byte sequence. Reads chunk by chunk, so that it does not block the event loop. */
  async indexOf(wanted: Buffer, from: number): Promise<number | undefined> {
    for (let position = from; ; position = this.#start + this.#chunk.length - wanted.length + 1) {
      if (!(await this.bytes(position, wanted.length))) return undefined;
      const found = this.#chunk.indexOf(wanted, position - this.#start);
      if (found >= 0) return this.#start + found;
    }
  }

  /** Reads a chunk into a new buffer, because batches returned earlier still reference the old one. */
  async #load(position: number, wanted: number): Promise<void> {
    assert(position < this.to, 'a read starts before the end');
    const chunk = Buffer.allocUnsafe(Math.min(wanted, this.to - position));
    const read = await this.#files.read(this.#name, chunk, position);
    assert(read <= chunk.length, 'a read fills no more than its buffer');
    if (read < chunk.length) this.#fileEnd = position + read;
    this.#start = position;
    this.#chunk = chunk.subarray(0, read);
  }
}
