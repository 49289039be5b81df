// Encodes records into a batch (batch-format.ts) in one pass, using one buffer of the exact size.

import { assert } from '@robustmq/stdx/assert';
import { writeU64 } from '@robustmq/stdx/u64';
import { type AppendRecord, type Producer, StorageError } from '@robustmq/storage-adapter';
import { BATCH_HEADER_BYTES, RECORD_HEADER_BYTES } from './batch-format.js';
import { toEncodedProducer } from './producer-codec.js';

const HAS_KEY = 1;
const TAG_BYTES_MAX = 65_535;
const TAGS_MAX = 255;

/** A record to encode: either a new record or a record read from a batch. */
export interface EncodableRecord {
  readonly key?: string | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly payload: Buffer;
}

/** Returns the encoded size of the records. Throws INVALID_ARGUMENT if a tag is too long. */
export function recordBytes(records: readonly EncodableRecord[]): number {
  let bytes = records.length * RECORD_HEADER_BYTES;
  for (const { key, tags, payload } of records) {
    bytes += payload.length;
    if (key !== undefined) bytes += Buffer.byteLength(key);
    if (tags !== undefined && tags.length > 0) bytes += tagBytes(tags);
  }
  return bytes;
}

function tagBytes(tags: readonly string[]): number {
  let bytes = 0;
  for (const tag of tags) {
    const length = Buffer.byteLength(tag);
    if (length > TAG_BYTES_MAX)
      throw new StorageError('INVALID_ARGUMENT', `a tag has ${length} bytes; the maximum is 65535`);
    bytes += 2 + length;
  }
  return bytes;
}

export function producerBytes(producer: Producer | undefined): number {
  return producer ? 14 + Buffer.byteLength(toEncodedProducer(producer).id) : 0;
}

/** Encodes the body of a batch. Writes into `batch` if it is given. Leaves the header blank for writeBatchHeader(). */
export function encodeBody(
  appends: readonly { readonly records: readonly AppendRecord[] }[],
  bytes: number,
  producer: Producer | undefined,
  batch: Buffer = Buffer.allocUnsafe(BATCH_HEADER_BYTES + bytes),
): Buffer {
  let at = BATCH_HEADER_BYTES;
  if (producer) at = encodeProducer(batch, producer, at);
  let delta = 0;
  for (const { records } of appends) {
    at = encodeRecords(batch, records, { at, delta });
    delta += records.length;
  }
  assert(at === batch.length, 'the batch has the computed size');
  return batch;
}

/** Writes a producer, which takes producerBytes() bytes. Returns the end position. */
export function encodeProducer(into: Buffer, producer: Producer, start: number): number {
  const { id, epoch, sequence } = toEncodedProducer(producer);
  const idBytes = into.write(id, start + 2, 'utf8');
  assert(start + idBytes + 14 <= into.length, 'the producer fits its reserved space');
  into.writeUInt16BE(idBytes, start);
  const at = start + 2 + idBytes;
  into.writeUInt32BE(epoch, at);
  writeU64(into, sequence, at + 4);
  return at + 12;
}

/** Writes consecutive records, starting at the given offset delta. Returns the end position. */
export function encodeRecords(
  into: Buffer,
  records: readonly AppendRecord[],
  from: { readonly at: number; readonly delta: number },
): number {
  let { at, delta } = from;
  for (const record of records) at = encodeRecord(into, record, { at, delta: delta++ });
  return at;
}

/** Writes one record. Returns the end position. */
export function encodeRecord(
  batch: Buffer,
  { key, tags, payload }: EncodableRecord,
  location: { readonly at: number; readonly delta: number },
): number {
  const start = location.at;
  let at = start + RECORD_HEADER_BYTES;
  const keyBytes = key === undefined ? 0 : batch.write(key, at, 'utf8');
  at += keyBytes;
  if (tags) {
    for (const tag of tags) {
      const length = batch.write(tag, at + 2, 'utf8');
      batch.writeUInt16BE(length, at);
      at += 2 + length;
    }
  }
  assert(tags === undefined || tags.length <= TAGS_MAX, 'the tag count fits into one byte');
  batch.set(payload, at);
  batch.writeUInt32BE(payload.length, start);
  batch.writeUInt32BE(location.delta, start + 4);
  batch.writeUInt16BE(keyBytes, start + 8);
  batch[start + 10] = key === undefined ? 0 : HAS_KEY;
  batch[start + 11] = tags?.length ?? 0;
  return at + payload.length;
}
