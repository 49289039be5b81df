// The format of a log object, which holds one group of appends or several merged groups.
//
// Big-endian. Strings and payloads have a four-byte length prefix.
//
//    0  4  "RMS3"
//    4  4  format version, 1
//    8  8  base: the first offset
//   16  8  count: the number of offsets covered; exceeds the record count after compaction
//   24  8  last timestamp, milliseconds since 1970
//   32  8  total payload bytes
//   40  4  CRC-32 of bytes 0 to 39, so that an index can be built from the first 44 bytes
//   44     groups: 4, then for each group (one attempt of a writer):
//            writer string, sequence 8, time 8
//            appends: 4, then for each: 1 kind     0 appended: first 8, last 8; 1 refused: code string, text string
//            producers: 4, then for each: id string, epoch 8, sequence 8, records 4, first offset 8
//          records: 4, then for each: offset 8, time 8, tags 1, key 1 (0 none, 1 string follows), [key], tags, payload
//   end-4  4  CRC-32 of the preceding bytes

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import { STORAGE_ERRORS, StorageError, type StorageErrorCode } from '../contract/errors.js';
import type { ProducerBatch } from '../contract/idempotent-producer-table.js';
import type { Offset, StoredRecord } from '../contract/record.js';
import type { AppendOutcome, Attempt } from '../external-backend/backend-interface.js';

const MAGIC = Buffer.from('RMS3');
const VERSION = 1;
const CRC_BYTES = 4;
const SUMMARY_CRC_AT = 40;

/** The minimum encoded size of each item, with empty names. */
const MIN_BYTES = { group: 28, outcome: 9, producer: 32, record: 22 } as const;

/** The size of the summary at the start of an object. */
export const SUMMARY_BYTES = SUMMARY_CRC_AT + CRC_BYTES;

export interface LogObjectSummary {
  readonly base: Offset;
  readonly count: number;
  readonly lastTimestampMs: number;
  readonly payloadBytes: number;
}

/** The result of one attempt. It is retained for a while, in case the writer missed the response. */
export interface GroupEntry {
  readonly attempt: Attempt;
  readonly timestampMs: number;
  readonly outcomes: readonly AppendOutcome[];
  readonly producers: readonly ProducerBatch[];
}

export interface LogObject {
  readonly base: Offset;
  readonly count: number;
  readonly lastTimestampMs: number;
  readonly groups: readonly GroupEntry[];
  readonly records: readonly StoredRecord[];
}

// Returns the next object's base.
export const endOf = ({ base, count }: Pick<LogObject, 'base' | 'count'>): Offset => (base + count) as Offset;

export function payloadBytesOf(records: readonly StoredRecord[]): number {
  return records.reduce((sum, { payload }) => sum + payload.length, 0);
}

export function encodeLogObject(object: LogObject): Buffer {
  const payloadBytes = payloadBytesOf(object.records);
  const writer = new ByteWriter(payloadBytes + 64 * object.records.length + 256);
  writer.raw(MAGIC).u32(VERSION).u64(object.base).u64(object.count).u64(object.lastTimestampMs).u64(payloadBytes);
  writer.u32(crc32(writer.finish()));
  writer.u32(object.groups.length);
  for (const group of object.groups) encodeGroup(writer, group);
  writer.u32(object.records.length);
  for (const { offset, timestampMs, key, tags, payload } of object.records) {
    writer.u64(offset).u64(timestampMs).u8(tags.length);
    if (key === undefined) writer.u8(0);
    else writer.u8(1).string(key);
    for (const tag of tags) writer.string(tag);
    writer.bytes(payload);
  }
  return writer.u32(crc32(writer.finish())).finish();
}

function encodeGroup(writer: ByteWriter, { attempt, timestampMs, outcomes, producers }: GroupEntry): void {
  writer.string(attempt.writer).u64(attempt.sequence).u64(timestampMs).u32(outcomes.length);
  for (const outcome of outcomes) encodeOutcome(writer, outcome);
  writer.u32(producers.length);
  for (const { producer, records, firstOffset } of producers)
    writer.string(producer.id).u64(producer.epoch).u64(producer.sequence).u32(records).u64(firstOffset);
}

function encodeOutcome(writer: ByteWriter, outcome: AppendOutcome): void {
  if (outcome.kind === 'appended') writer.u8(0).u64(outcome.result.firstOffset).u64(outcome.result.lastOffset);
  else writer.u8(1).string(outcome.error.code).string(outcome.error.message);
}

/** Decodes the first SUMMARY_BYTES of an object. Throws FAILED if they are corrupt. */
export function decodeSummary(bytes: Buffer, key: string): LogObjectSummary {
  const isIntact = bytes.length >= SUMMARY_BYTES && bytes.subarray(0, MAGIC.length).equals(MAGIC);
  if (!isIntact || crc32(bytes.subarray(0, SUMMARY_CRC_AT)) !== bytes.readUInt32BE(SUMMARY_CRC_AT)) throw corrupt(key);
  const reader = new ByteReader(bytes, MAGIC.length);
  const version = reader.u32();
  if (version !== VERSION) {
    const text = `the object ${key} has format version ${version}, but this version supports ${VERSION}`;
    throw new StorageError('FAILED', `${text}: run the newer version that wrote it`);
  }
  const base = reader.u64() as Offset; // a valid offset
  return { base, count: reader.u64(), lastTimestampMs: reader.u64(), payloadBytes: reader.u64() };
}

/** Decodes an object. Throws FAILED if it is corrupt, because unreadable data must never be skipped. */
export function decodeLogObject(bytes: Buffer, key: string): LogObject {
  const { base, count, lastTimestampMs } = decodeSummary(bytes, key);
  const crcAt = bytes.length - CRC_BYTES;
  if (crc32(bytes.subarray(0, crcAt)) !== bytes.readUInt32BE(crcAt)) throw corrupt(key);
  try {
    const reader = new ByteReader(bytes.subarray(0, crcAt), SUMMARY_BYTES);
    const groups = Array.from({ length: reader.count(MIN_BYTES.group) }, () => decodeGroup(reader));
    const records = Array.from({ length: reader.count(MIN_BYTES.record) }, () => decodeRecord(reader));
    return { base, count, lastTimestampMs, groups, records };
  } catch (cause) {
    if (cause instanceof UnexpectedEnd) throw corrupt(key, cause);
    throw cause;
  }
}

function decodeGroup(reader: ByteReader): GroupEntry {
  const attempt = { writer: reader.string(), sequence: reader.u64() };
  const timestampMs = reader.u64();
  const outcomes = Array.from({ length: reader.count(MIN_BYTES.outcome) }, () => decodeOutcome(reader));
  const producers = Array.from({ length: reader.count(MIN_BYTES.producer) }, () => decodeProducer(reader));
  return { attempt, timestampMs, outcomes, producers };
}

function decodeOutcome(reader: ByteReader): AppendOutcome {
  if (reader.u8() === 0) {
    const firstOffset = reader.u64() as Offset; // a valid offset
    return { kind: 'appended', result: { firstOffset, lastOffset: reader.u64() as Offset } }; // a valid offset
  }
  const code = reader.string();
  const known = code in STORAGE_ERRORS ? (code as StorageErrorCode) : 'FAILED'; // checked by `in`
  return { kind: 'refused', error: new StorageError(known, reader.string()) };
}

function decodeProducer(reader: ByteReader): ProducerBatch {
  const producer = { id: reader.string(), epoch: reader.u64(), sequence: reader.u64() };
  return { producer, records: reader.u32(), firstOffset: reader.u64() };
}

function decodeRecord(reader: ByteReader): StoredRecord {
  const offset = reader.u64() as Offset; // a valid offset
  const timestampMs = reader.u64();
  const tagCount = reader.u8();
  const key = reader.u8() === 0 ? undefined : reader.string();
  const tags = Array.from({ length: tagCount }, () => reader.string());
  return { offset, timestampMs, key, tags, payload: reader.bytes() };
}

function corrupt(key: string, cause?: unknown): StorageError {
  const text = `the object ${key} is damaged: its checksum does not match. Restore it from an earlier version or a backup of the bucket`;
  return new StorageError('FAILED', text, cause === undefined ? {} : { cause });
}
