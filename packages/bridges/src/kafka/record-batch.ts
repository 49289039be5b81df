// Encodes a Kafka record batch (message format 2).
//
//   u64 offset, 0 | u32 length | u32 leader epoch, -1 | u8 magic, 2 | u32 CRC-32C of the rest | u16 attributes, 0
//   u32 last offset delta | u64 base timestamp | u64 max timestamp | u64 producer id | u16 producer epoch
//   u32 base sequence | u32 record count | records
//
// A record consists of its length, attributes (0), timestamp delta, offset delta, key, value and headers, with numbers
// encoded as varints. https://kafka.apache.org/documentation/#recordbatch

import { ByteWriter } from '@robustmq/stdx/byte-writer';

export interface KafkaRecord {
  readonly key: Buffer;
  /** Null is a tombstone, which deletes the key from a compacted topic. */
  readonly value: Buffer | null;
  /** Header names may repeat. */
  readonly headers: readonly (readonly [name: string, value: string])[];
  /** Unix milliseconds. */
  readonly timeMs: number;
}

/** The identity with which Kafka deduplicates retried batches. */
export interface ProducerId {
  readonly id: Buffer;
  readonly epoch: number;
}

const HEAD_BYTES = 61;
/** The position of the checksum, which covers all bytes after it. */
const CRC_AT = 17;
const BYTES_BEFORE_LENGTH = 12;

/** Returns an upper bound on the encoded size. A varint has up to 5 bytes, or 10 for the timestamp. */
export function recordBytesMax({ key, value, headers }: KafkaRecord): number {
  let bytes = 36 + key.length + (value?.length ?? 0);
  for (const [name, text] of headers) bytes += 10 + Buffer.byteLength(name) + Buffer.byteLength(text);
  return bytes;
}

export function encodeRecordBatch(
  records: readonly KafkaRecord[],
  { producer, sequence }: { readonly producer: ProducerId; readonly sequence: number },
): Buffer {
  const timeMs = records[0]?.timeMs ?? 0;
  const latestMs = records.reduce((latest, record) => Math.max(latest, record.timeMs), timeMs);
  const batch = new ByteWriter(HEAD_BYTES + 256 * records.length);
  batch.u64(0).u32(0).u32(0xffff_ffff).u8(2).u32(0).u16(0);
  batch
    .u32(records.length - 1)
    .u64(timeMs)
    .u64(latestMs);
  batch.raw(producer.id).u16(producer.epoch).u32(sequence).u32(records.length);
  const one = new ByteWriter();
  for (const [number, record] of records.entries()) {
    writeRecord(one.restart(), record, { number, afterMs: record.timeMs - timeMs });
    writeVarint(batch, one.length);
    batch.raw(one.finish());
  }
  const bytes = batch.finish();
  bytes.writeUInt32BE(bytes.length - BYTES_BEFORE_LENGTH, BYTES_BEFORE_LENGTH - 4);
  bytes.writeUInt32BE(crc32c(bytes, CRC_AT + 4), CRC_AT);
  return bytes;
}

function writeRecord(
  writer: ByteWriter,
  { key, value, headers }: KafkaRecord,
  { number, afterMs }: { readonly number: number; readonly afterMs: number },
): void {
  writer.u8(0);
  writeVarint(writer, afterMs);
  writeVarint(writer, number);
  writeBytes(writer, key);
  writeBytes(writer, value);
  writeVarint(writer, headers.length);
  for (const [name, text] of headers) {
    writeText(writer, name);
    writeText(writer, text);
  }
}

function writeText(writer: ByteWriter, text: string): void {
  const size = Buffer.byteLength(text);
  writeVarint(writer, size);
  writer.text(text, size);
}

function writeBytes(writer: ByteWriter, bytes: Buffer | null): void {
  writeVarint(writer, bytes?.length ?? -1);
  if (bytes !== null) writer.raw(bytes);
}

/** Writes a zigzag varint: seven bits per byte, least significant first. */
function writeVarint(writer: ByteWriter, value: number): void {
  let left = value < 0 ? -2 * value - 1 : 2 * value; // no bit shifts: timestamp deltas may exceed 32 bits
  while (left >= 0x80) {
    writer.u8((left % 0x80) + 0x80);
    left = Math.floor(left / 0x80);
  }
  writer.u8(left);
}

/** Kafka uses CRC-32C, which neither stdx nor Node.js provides. */
const CRC32C = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  return crc;
});

function crc32c(bytes: Buffer, from: number): number {
  let crc = -1;
  for (let at = from; at < bytes.length; at++)
    crc = (crc >>> 8) ^ (CRC32C[(crc ^ (bytes[at] as number)) & 0xff] as number); // a byte is always a valid index
  return ~crc >>> 0;
}
