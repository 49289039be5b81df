// The binary format of a batch. The WAL, the segment files and replication all use this format, so a batch is encoded
// only once. All integers are big-endian.
//
//   header, 64 bytes
//    0  u32  magic 0x524d4a42 "RMJB"
//    4  u32  headerCrc: CRC-32 of bytes 8..64
//    8  u32  bodyCrc: CRC-32 of the body
//   12  u32  bodyBytes
//   16  u32  shardUid        } together they identify the segment
//   20  u32  epoch           }
//   24  u64  baseOffset: offset of the first record
//   32  u64  timestampMs: append time; never lower than that of the previous batch
//   40  u64  position: byte position of the batch in its segment file
//   48  u32  recordCount
//   52  u32  offsetSpan: number of offsets covered; exceeds recordCount after compaction
//   56  u8   version, 1
//   57  u8   kind: 0 records, 1 opening
//   58  u16  flags: bit 0, a producer precedes the records
//   60  u32  segment generation: starts at 0 and is incremented by each compaction
//   body
//    producer, when flag bit 0 is set: u16 idBytes, id, u32 epoch, u64 sequence of the first record (producer-codec.ts)
//    records, recordCount times:
//     0  u32  payloadBytes
//     4  u32  offsetDelta: offset - baseOffset
//     8  u16  keyBytes
//    10  u8   flags: bit 0, the record has a key (which may be empty)
//    11  u8   tagCount
//    12  key, tags (u16 bytes, tag), payload
//
// Invariants:
//   - headerCrc covers bodyCrc, the segment, the offset and the position, so a misplaced batch never validates.
//   - Offsets increase within a batch. The span of a batch ends where the next batch of the segment starts.
//   - The first batch of a segment is the opening batch. It covers no offsets and holds the producer table, so a new
//     writer does not need older segments.
//
// Example: one record with payload "hi" and no key takes 64 + 12 + 2 = 78 bytes.

import { assert } from '@robustmq/stdx/assert';
import { crc32 } from '@robustmq/stdx/crc32';
import { readU64, writeU64 } from '@robustmq/stdx/u64';

export const BATCH_HEADER_BYTES = 64;
export const RECORD_HEADER_BYTES = 12;
export const BATCH_MAGIC = 0x524d4a42;
export const BATCH_VERSION = 1;
const OPENING = 1;
const HAS_PRODUCER = 1;
const CRC_START = 8;
/** Below this size, recomputing the checksum is as fast as reusing it. */
const CRC_REUSE_BYTES_MIN = 4096;

export type BatchKind = 'records' | 'opening';

export interface BatchHeader {
  readonly bodyBytes: number;
  readonly bodyCrc: number;
  readonly headerCrc: number;
  readonly shardUid: number;
  readonly epoch: number;
  readonly baseOffset: number;
  readonly timestampMs: number;
  readonly position: number;
  readonly recordCount: number;
  readonly offsetSpan: number;
  readonly kind: BatchKind;
  readonly generation: number;
}

/** The header fields that the caller supplies. */
export type BatchHeaderFields = Omit<BatchHeader, 'bodyBytes' | 'bodyCrc' | 'headerCrc'> & {
  readonly hasProducer: boolean;
};

/** Writes the header into the first 64 bytes of `batch`. The body must be complete. */
export function writeBatchHeader(batch: Buffer, fields: BatchHeaderFields): void {
  assert(batch.length >= BATCH_HEADER_BYTES, 'the batch has space for its header');
  assert(fields.offsetSpan >= fields.recordCount, 'a batch covers an offset for each of its records');
  assert(fields.kind === 'records' || fields.offsetSpan === 0, 'an opening batch covers no offsets');
  const body = batch.subarray(BATCH_HEADER_BYTES);
  batch.writeUInt32BE(BATCH_MAGIC, 0);
  batch.writeUInt32BE(crc32(body), 8);
  batch.writeUInt32BE(body.length, 12);
  batch.writeUInt32BE(fields.shardUid, 16);
  batch.writeUInt32BE(fields.epoch, 20);
  writeU64(batch, fields.baseOffset, 24);
  writeU64(batch, fields.timestampMs, 32);
  writeU64(batch, fields.position, 40);
  batch.writeUInt32BE(fields.recordCount, 48);
  batch.writeUInt32BE(fields.offsetSpan, 52);
  batch[56] = BATCH_VERSION;
  batch[57] = fields.kind === 'opening' ? OPENING : 0;
  batch.writeUInt16BE(fields.hasProducer ? HAS_PRODUCER : 0, 58);
  batch.writeUInt32BE(fields.generation, 60);
  batch.writeUInt32BE(crc32(batch.subarray(CRC_START, BATCH_HEADER_BYTES)), 4);
}

/**
 * Copies a batch for another epoch and position. Only the header changes, because the body does not depend on its
 * location.
 */
export function relocateBatch(batch: Buffer, { epoch, position }: Pick<BatchHeader, 'epoch' | 'position'>): Buffer {
  assert(batch.readUInt32BE(0) === BATCH_MAGIC, 'a relocated batch has a header');
  const moved = Buffer.from(batch);
  moved.writeUInt32BE(epoch, 20);
  writeU64(moved, position, 40);
  moved.writeUInt32BE(crc32(moved.subarray(CRC_START, BATCH_HEADER_BYTES)), 4);
  return moved;
}

/** Parses the header at `at`. Returns undefined if the bytes are not a valid header. */
export function readHeader(bytes: Buffer, at = 0): BatchHeader | undefined {
  if (bytes.length - at < BATCH_HEADER_BYTES || bytes.readUInt32BE(at) !== BATCH_MAGIC) return undefined;
  const headerCrc = bytes.readUInt32BE(at + 4);
  if (crc32(bytes.subarray(at + CRC_START, at + BATCH_HEADER_BYTES)) !== headerCrc) return undefined;
  if (bytes[at + 56] !== BATCH_VERSION) return undefined;
  const kind = bytes.readUInt8(at + 57);
  // An unknown kind or flag means that a later version wrote the batch. This version would misread it.
  if (kind > OPENING || bytes.readUInt16BE(at + 58) > HAS_PRODUCER) return undefined;
  return {
    bodyBytes: bytes.readUInt32BE(at + 12),
    bodyCrc: bytes.readUInt32BE(at + 8),
    headerCrc,
    shardUid: bytes.readUInt32BE(at + 16),
    epoch: bytes.readUInt32BE(at + 20),
    baseOffset: readU64(bytes, at + 24),
    timestampMs: readU64(bytes, at + 32),
    position: readU64(bytes, at + 40),
    recordCount: bytes.readUInt32BE(at + 48),
    offsetSpan: bytes.readUInt32BE(at + 52),
    kind: kind === OPENING ? 'opening' : 'records',
    generation: bytes.readUInt32BE(at + 60),
  };
}

/**
 * Splits a batch into parts for the WAL. Passes on the body checksum from the header, so that the WAL does not
 * recompute it.
 */
export function walParts(batch: Buffer): { readonly parts: readonly Buffer[]; readonly lastCrc?: number } {
  if (batch.length < CRC_REUSE_BYTES_MIN) return { parts: [batch] };
  const parts = [batch.subarray(0, BATCH_HEADER_BYTES), batch.subarray(BATCH_HEADER_BYTES)];
  return { parts, lastCrc: batch.readUInt32BE(8) };
}

/** Verifies the body checksum. `batch` must be exactly one batch with a valid header. */
export function bodyIsIntact(batch: Buffer): boolean {
  return crc32(batch.subarray(BATCH_HEADER_BYTES)) === batch.readUInt32BE(8);
}

/** Adds a batch to a segment digest. Hashing the header is enough, because it contains the body checksum. */
export function extendDigest(digest: number, batch: Buffer): number {
  assert(batch.length >= BATCH_HEADER_BYTES, 'a digest covers complete headers');
  return crc32(batch.subarray(0, BATCH_HEADER_BYTES), digest);
}

export function batchHasProducer(batch: Buffer): boolean {
  return (batch.readUInt16BE(58) & HAS_PRODUCER) !== 0;
}
