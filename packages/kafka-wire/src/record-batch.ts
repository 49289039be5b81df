// Encodes Kafka record batches (message format 2). https://kafka.apache.org/documentation/#recordbatch
//
//   0 int64 base offset | 8 int32 length | 12 int32 leader epoch, -1 | 16 int8 magic, 2 | 17 CRC-32C of the rest
//   21 int16 attributes | 23 int32 last offset delta | 27 int64 base timestamp | 35 int64 max timestamp
//   43 int64 producer id | 51 int16 producer epoch | 53 int32 base sequence | 57 int32 record count | 61 records
//
// A record consists of its length, attributes (0), timestamp delta, offset delta, key, value and headers, with numbers
// encoded as zigzag varints.

import { assert } from '@robustmq/stdx/assert';
import { crc32c } from '@robustmq/stdx/internal/crc32c';

export interface KafkaRecord {
  readonly key: Buffer;
  /** Null is a tombstone, which deletes the key from a compacted topic. */
  readonly value: Buffer | null;
  /** Header names may repeat. */
  readonly headers: readonly (readonly [name: string, value: string | Buffer])[];
  /** Unix milliseconds. */
  readonly timeMs: number;
}

/** A record without headers, whose key (a topic) and value (a payload) are in one buffer, in this order. */
interface PackedRecord {
  readonly offset: number;
  readonly appendedAtMs: number;
  readonly bytes: Buffer;
  readonly topicStart: number;
  readonly topicEnd: number;
  /** The value extends to the end of `bytes`. */
  readonly payloadStart: number;
}

/** The identity with which Kafka deduplicates retried batches. */
export interface ProducerId {
  readonly id: bigint;
  readonly epoch: number;
}

interface BatchOrigin {
  readonly attributes: number;
  readonly producer: ProducerId;
  readonly sequence: number;
}

const HEAD_BYTES = 61;
const VARINT_BYTES_MAX = 5;
/** Up to this length, a loop is faster than a native call. */
const LOOP_BYTES_MAX = 24;
/** V8 does not optimize the lookup of a method on a Buffer. */
const { set, copyWithin } = Uint8Array.prototype;
const OFFSET_DELTA_MAX = 2 ** 31 - 1;
const NO_PRODUCER: BatchOrigin = { attributes: 0, producer: { id: -1n, epoch: -1 }, sequence: -1 };
/** Transactional and control. */
const MARKER: BatchOrigin = { attributes: 0x30, producer: { id: 0n, epoch: 0 }, sequence: -1 };
/** The key is version 0 and type 0 (abort). The value is version 0 and coordinator epoch 0. */
const ABORT = { key: Buffer.alloc(4), value: Buffer.alloc(6), headers: [] };

/** Returns an upper bound on the encoded size. A varint has up to 5 bytes, or 10 for the timestamp. */
export function recordBytesMax({ key, value, headers }: KafkaRecord): number {
  let bytes = 36 + key.length + (value?.length ?? 0);
  for (const [name, text] of headers) bytes += 10 + Buffer.byteLength(name) + Buffer.byteLength(text);
  return bytes;
}

/** Encodes the one batch of a Produce request. */
export function encodeRecordBatch(
  records: readonly KafkaRecord[],
  { producer, sequence }: Omit<BatchOrigin, 'attributes'>,
): Buffer {
  const writer = new RecordSetWriter(HEAD_BYTES + 256 * records.length, { attributes: 0, producer, sequence });
  for (const [offset, record] of records.entries()) writer.add(offset, record);
  return writer.finish();
}

/** Writes records with ascending offsets into as few batches as possible. */
export class RecordSetWriter {
  readonly #origin: BatchOrigin;
  #buffer: Buffer;
  #length = 0;
  #batchAt = 0;
  /** The number of records in the open batch. */
  #count = 0;
  #baseOffset = 0;
  #lastOffset = Number.NEGATIVE_INFINITY;
  #baseTimeMs = 0;
  #maxTimeMs = 0;

  constructor(initialBytes: number, origin: BatchOrigin = NO_PRODUCER) {
    this.#buffer = Buffer.allocUnsafe(initialBytes);
    this.#origin = origin;
  }

  get length(): number {
    return this.#length;
  }

  /** Returns false and adds nothing if the set would then be larger than `bytesMax`. */
  add(offset: number, record: KafkaRecord, bytesMax = Number.POSITIVE_INFINITY): boolean {
    const { key, value, headers, timeMs } = record;
    let size = fieldSize(key) + fieldSize(value) + varintSize(headers.length);
    for (const [name, text] of headers) size += fieldSize(name) + fieldSize(text);
    if (!this.#begin(offset, timeMs, size, bytesMax)) return false;
    this.#field(key);
    this.#field(value);
    this.#varint(headers.length);
    for (const [name, text] of headers) {
      this.#field(name);
      this.#field(text);
    }
    return true;
  }

  /** Like add(), but allocates nothing. */
  addPacked(record: PackedRecord, bytesMax: number): boolean {
    const { bytes, topicStart, payloadStart } = record;
    const keyLength = record.topicEnd - topicStart;
    const valueLength = bytes.length - payloadStart;
    const size = varintSize(keyLength) + keyLength + varintSize(valueLength) + valueLength + 1;
    if (!this.#begin(record.offset, record.appendedAtMs, size, bytesMax)) return false;
    // Copying a range would need a view. So all bytes are copied to the free space, and the ranges are moved back.
    const from = this.#length + 2 * VARINT_BYTES_MAX;
    if (from + bytes.length > this.#buffer.length) this.#grow(from + bytes.length);
    const buffer = this.#buffer;
    set.call(buffer, bytes, from);
    this.#varint(keyLength);
    if (keyLength > LOOP_BYTES_MAX) copyWithin.call(buffer, this.#length, from + topicStart, from + record.topicEnd);
    else for (let i = 0, to = this.#length; i < keyLength; i++) buffer[to + i] = bytes[topicStart + i] ?? 0;
    this.#length += keyLength;
    this.#varint(valueLength);
    copyWithin.call(buffer, this.#length, from + payloadStart, from + bytes.length);
    this.#length += valueLength;
    buffer[this.#length++] = 0; // no headers
    return true;
  }

  /** Writes a record up to its key, and makes room for the `restBytes` that follow. */
  #begin(offset: number, timeMs: number, restBytes: number, bytesMax: number): boolean {
    assert(offset > this.#lastOffset, 'offsets must ascend');
    if (offset - this.#baseOffset > OFFSET_DELTA_MAX) this.#closeBatch(this.#origin);
    const isFirst = this.#count === 0;
    const timeDelta = isFirst ? 0 : timeMs - this.#baseTimeMs;
    const offsetDelta = isFirst ? 0 : offset - this.#baseOffset;
    const size = 1 + varintSize(timeDelta) + varintSize(offsetDelta) + restBytes;
    const end = this.#length + (isFirst ? HEAD_BYTES : 0) + varintSize(size) + size;
    if (end > bytesMax) return false;
    if (end > this.#buffer.length) this.#grow(end);
    if (isFirst) this.#openBatch(offset, timeMs);
    this.#varint(size);
    this.#buffer[this.#length++] = 0;
    this.#varint(timeDelta);
    this.#varint(offsetDelta);
    this.#count++;
    this.#lastOffset = offset;
    if (timeMs > this.#maxTimeMs) this.#maxTimeMs = timeMs;
    return true;
  }

  /** Adds a transaction abort marker. Consumers move past its offset without delivering it. */
  addMarker(offset: number, timeMs: number): void {
    this.#closeBatch(this.#origin);
    this.add(offset, { ...ABORT, timeMs });
    this.#closeBatch(MARKER);
  }

  /** Adds a control batch without its marker, as compaction leaves it. Consumers fetch past its offset. */
  addEmpty(offset: number, timeMs: number): void {
    this.#addEmpty(offset, timeMs, MARKER);
  }

  #addEmpty(offset: number, timeMs: number, origin: BatchOrigin): void {
    this.#closeBatch(this.#origin);
    if (this.#length + HEAD_BYTES > this.#buffer.length) this.#grow(this.#length + HEAD_BYTES);
    this.#openBatch(offset, timeMs);
    this.#lastOffset = offset;
    this.#closeBatch(origin);
  }

  /**
   * Adds a batch that extends to `last`, as if compaction had removed all its records but one at `first - 1`. A
   * consumer that has fetched from `first` discards that record. If one batch cannot span the range, an empty one ends it.
   */
  addCompacted(first: number, last: number, timeMs: number): void {
    this.#closeBatch(this.#origin);
    this.add(first - 1, { key: Buffer.alloc(0), value: null, headers: [], timeMs });
    this.#lastOffset = Math.min(last, first - 1 + OFFSET_DELTA_MAX);
    this.#closeBatch(this.#origin);
    if (this.#lastOffset < last) this.#addEmpty(last, timeMs, this.#origin);
  }

  finish(): Buffer {
    this.#closeBatch(this.#origin);
    return this.#buffer.subarray(0, this.#length);
  }

  #openBatch(offset: number, timeMs: number): void {
    this.#length += HEAD_BYTES;
    this.#baseOffset = offset;
    this.#baseTimeMs = timeMs;
    this.#maxTimeMs = timeMs;
  }

  #closeBatch({ attributes, producer, sequence }: BatchOrigin): void {
    if (this.#batchAt === this.#length) return;
    const batch = this.#buffer.subarray(this.#batchAt, this.#length);
    batch.writeBigInt64BE(BigInt(this.#baseOffset), 0);
    batch.writeInt32BE(batch.length - 12, 8);
    batch.writeInt32BE(-1, 12);
    batch.writeInt8(2, 16);
    batch.writeInt16BE(attributes, 21);
    batch.writeInt32BE(this.#lastOffset - this.#baseOffset, 23);
    batch.writeBigInt64BE(BigInt(this.#baseTimeMs), 27);
    batch.writeBigInt64BE(BigInt(this.#maxTimeMs), 35);
    batch.writeBigInt64BE(producer.id, 43);
    batch.writeInt16BE(producer.epoch, 51);
    batch.writeInt32BE(sequence, 53);
    batch.writeInt32BE(this.#count, 57);
    batch.writeUInt32BE(crc32c(batch.subarray(21)), 17);
    this.#count = 0;
    this.#batchAt = this.#length;
  }

  #grow(bytes: number): void {
    const larger = Buffer.allocUnsafe(Math.max(bytes, 2 * this.#buffer.length));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }

  #field(value: Buffer | string | null): void {
    const length = lengthOf(value);
    this.#varint(length);
    if (value === null) return;
    if (typeof value === 'string') this.#buffer.write(value, this.#length);
    else this.#buffer.set(value, this.#length);
    this.#length += length;
  }

  /** Seven bits per byte, least significant first. Timestamp deltas may be too large for a bit shift. */
  #varint(value: number): void {
    let left = zigzag(value);
    for (; left >= 0x80; left = left < 2 ** 30 ? left >> 7 : Math.floor(left / 0x80))
      this.#buffer[this.#length++] = (left & 0x7f) | 0x80;
    this.#buffer[this.#length++] = left;
  }
}

const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value);

function varintSize(value: number): number {
  if (value >= 0 && value < 0x2000) return value < 0x40 ? 1 : 2;
  let size = 1;
  for (let limit = 0x80, encoded = zigzag(value); encoded >= limit; limit *= 0x80) size++;
  return size;
}

const lengthOf = (value: Buffer | string | null): number =>
  typeof value === 'string' ? Buffer.byteLength(value) : (value?.length ?? -1);

function fieldSize(value: Buffer | string | null): number {
  const length = lengthOf(value);
  return varintSize(length) + Math.max(length, 0);
}
