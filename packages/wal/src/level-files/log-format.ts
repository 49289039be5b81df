// The framing of LevelDB's logs and of its manifest. Pure.
//
// A file consists of 32 KiB blocks, and a record of fragments that stay within a block. Integers are little-endian.
//
//   fragment   checksum u32 (of type and data) | length u16 | type u8 | data
//   batch      sequence u64 | count u32 | operations; the record of a log
//
// Fewer than 7 bytes at the end of a block are padding.

import { crc32c } from '@robustmq/stdx/internal/crc32c';
import { masked } from './encoding.js';

export const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
const TYPE = { whole: 1, first: 2, middle: 3, last: 4 } as const;
export const BATCH_HEADER_BYTES = 12;

export interface Fragment {
  readonly kind: 'fragment';
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** The position of its header in the file. */
  readonly at: number;
  readonly data: Buffer;
}

/** The bytes up to the next intact fragment, or to the end of the block. */
export interface Gap {
  readonly kind: 'gap';
  readonly at: number;
  /** What follows the place of a header. It is unverified. */
  readonly data: Buffer;
}

/** Splits the block that begins at `start` in its file. */
export function* piecesOf(block: Buffer, start: number): Generator<Fragment | Gap> {
  for (let at = 0; at < block.length && at + HEADER_BYTES <= BLOCK_BYTES; ) {
    const isIntact = isFragment(block, at);
    const end = isIntact ? endOf(block, at) : nextRecord(block, at);
    const data = block.subarray(at + HEADER_BYTES, end);
    const type = block[at + 6];
    const isFirst = type === TYPE.whole || type === TYPE.first;
    const isLast = type === TYPE.whole || type === TYPE.last;
    yield isIntact
      ? { kind: 'fragment', isFirst, isLast, at: start + at, data }
      : { kind: 'gap', at: start + at, data };
    at = end;
  }
}

function endOf(block: Buffer, at: number): number {
  return at + HEADER_BYTES > block.length ? Number.POSITIVE_INFINITY : at + HEADER_BYTES + block.readUInt16LE(at + 4);
}

function isFragment(block: Buffer, at: number, end = endOf(block, at)): boolean {
  const type = block[at + 6] ?? 0;
  if (type < TYPE.whole || type > TYPE.last || end > block.length) return false;
  return masked(crc32c(block.subarray(at + 6, end))) === block.readUInt32LE(at);
}

function nextRecord(block: Buffer, bad: number): number {
  // A payload may look like fragments. So a fragment that the file's end cuts off hides none, unless its length is wrong.
  const claimedEnd = endOf(block, bad);
  const isCutOff = claimedEnd > block.length && claimedEnd <= BLOCK_BYTES;
  for (let at = bad + HEADER_BYTES; at + HEADER_BYTES <= block.length; at++)
    if (isFragment(block, at) && (!isCutOff || isFragment(block, bad, at))) return at;
  return block.length;
}

/** Returns the bytes that add a record to a file of the given size. */
export function framed(record: Buffer, fileBytes: number): Buffer {
  const parts: Buffer[] = [];
  let room = BLOCK_BYTES - (fileBytes % BLOCK_BYTES);
  if (room < HEADER_BYTES) {
    parts.push(Buffer.alloc(room));
    room = BLOCK_BYTES;
  }
  for (let at = 0, isFirst = true; isFirst || at < record.length; isFirst = false, room = BLOCK_BYTES) {
    const data = record.subarray(at, at + room - HEADER_BYTES);
    at += data.length;
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt16LE(data.length, 4);
    if (at === record.length) header[6] = isFirst ? TYPE.whole : TYPE.last;
    else header[6] = isFirst ? TYPE.first : TYPE.middle;
    header.writeUInt32LE(masked(crc32c(data, crc32c(header.subarray(6)))));
    parts.push(header, data);
  }
  return Buffer.concat(parts);
}

/** Joins fragments to records, and notes where the first record begins that is not intact. */
export class RecordAssembler {
  readonly #keptBytes: number;
  #open: { readonly at: number; readonly parts: Buffer[]; bytes: number } | undefined;
  #broken: BrokenRecord | undefined;

  /** A record may be cut off after `keptBytes`. */
  constructor(keptBytes = Number.POSITIVE_INFINITY) {
    this.#keptBytes = keptBytes;
  }

  get broken(): BrokenRecord | undefined {
    return this.#broken;
  }

  /** Returns the record that this piece completes. */
  add(piece: Fragment | Gap): Buffer | undefined {
    if (piece.kind === 'gap' || piece.isFirst === (this.#open !== undefined)) {
      this.end();
      this.#broken ??= { at: piece.at, start: piece.data };
    }
    if (piece.kind === 'gap') return undefined;
    if (piece.isFirst && piece.isLast) return piece.data;
    if (piece.isFirst) this.#open = { at: piece.at, parts: [], bytes: 0 };
    const open = this.#open;
    if (!open) return undefined;
    if (open.bytes < this.#keptBytes) open.parts.push(piece.data);
    open.bytes += piece.data.length;
    if (!piece.isLast) return undefined;
    this.#open = undefined;
    return Buffer.concat(open.parts);
  }

  /** Call it at the end of the file. */
  end(): void {
    if (this.#open) this.#broken ??= { at: this.#open.at, start: Buffer.concat(this.#open.parts) };
    this.#open = undefined;
  }
}

export interface BrokenRecord {
  readonly at: number;
  /** Its first bytes, unverified. */
  readonly start: Buffer;
}

/** Returns the sequence numbers of a batch's first operation and of the next batch. */
export function sequencesOf(batch: Buffer): { readonly first: number; readonly next: number } | undefined {
  if (batch.length < BATCH_HEADER_BYTES) return undefined;
  const first = Number(batch.readBigUInt64LE(0));
  return { first, next: first + batch.readUInt32LE(8) };
}
