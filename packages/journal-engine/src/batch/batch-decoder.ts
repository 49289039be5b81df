// Decodes batches (batch-format.ts) into records. Callers verify the checksums first, so a field that is out of bounds
// is an encoder bug.

import { assert } from '@robustmq/stdx/assert';
import { readU64 } from '@robustmq/stdx/u64';
import type { Offset, Producer, StoredRecord } from '@robustmq/storage-adapter';
import { BATCH_HEADER_BYTES, batchHasProducer, RECORD_HEADER_BYTES } from './batch-format.js';
import { fromEncodedProducer } from './producer-codec.js';

const NO_TAGS: readonly string[] = [];

/** The location of a record in its batch. `start` and `end` delimit its encoded bytes. */
export interface RecordView {
  readonly offset: number;
  readonly start: number;
  readonly end: number;
}

export function readProducer(batch: Buffer): Producer | undefined {
  if (!batchHasProducer(batch)) return undefined;
  const idBytes = batch.readUInt16BE(BATCH_HEADER_BYTES);
  const at = BATCH_HEADER_BYTES + 2 + idBytes;
  assert(at + 12 <= batch.length, 'the producer is within its batch');
  return fromEncodedProducer({
    id: batch.toString('utf8', BATCH_HEADER_BYTES + 2, at),
    epoch: batch.readUInt32BE(at),
    sequence: readU64(batch, at + 4),
  });
}

// V8 inlines these, unlike the methods of Buffer. A read beyond the batch gives NaN, which fails the next assertion.
const u8 = (bytes: Buffer, at: number): number => bytes[at] ?? Number.NaN;
const u16 = (bytes: Buffer, at: number): number => u8(bytes, at) * 0x100 + u8(bytes, at + 1);
const u32 = (bytes: Buffer, at: number): number => u16(bytes, at) * 0x10000 + u16(bytes, at + 2);

/** Iterates over the records of a batch and decodes fields on demand. */
export class BatchCursor {
  readonly #batch: Buffer;
  readonly #baseOffset: number;
  readonly #timestampMs: number;
  #left: number;
  #at: number;

  constructor(batch: Buffer) {
    this.#batch = batch;
    this.#baseOffset = readU64(batch, 24);
    this.#timestampMs = readU64(batch, 32);
    this.#left = batch[57] === 0 ? u32(batch, 48) : 0;
    this.#at = recordsStart(batch);
    assert(this.#at <= batch.length, 'the records are within their batch');
  }

  /** Skips the records below `offset`. */
  skipTo(offset: number): void {
    while (this.#left > 0 && this.offset < offset) this.advance();
  }

  get done(): boolean {
    return this.#left === 0;
  }

  /** The number of records from the current one on. */
  get left(): number {
    return this.#left;
  }

  /** The offset of the current record. */
  get offset(): number {
    return this.#baseOffset + u32(this.#batch, this.#at + 4);
  }

  /** The key of the current record. Decodes no other field. */
  get key(): string | undefined {
    if (this.#batch[this.#at + 10] === 0) return undefined;
    const start = this.#at + RECORD_HEADER_BYTES;
    return this.#batch.toString('utf8', start, start + u16(this.#batch, this.#at + 8));
  }

  /** Whether the current record has a key and an empty payload, which deletes the key. */
  get isTombstone(): boolean {
    return this.#batch[this.#at + 10] !== 0 && u32(this.#batch, this.#at) === 0;
  }

  /** The location of the current record in the batch. */
  get view(): RecordView {
    return { offset: this.offset, start: this.#at, end: this.#payloadStart() + u32(this.#batch, this.#at) };
  }

  advance(): void {
    assert(this.#left > 0, 'there is a record to skip');
    this.#at = this.#payloadStart() + u32(this.#batch, this.#at);
    assert(this.#at <= this.#batch.length, 'the record is within its batch');
    this.#left--;
  }

  /** Decodes the current record and advances. The payload is a view of the batch. */
  next(): StoredRecord {
    assert(this.#left > 0, 'there is a record to read');
    const batch = this.#batch;
    const start = this.#at;
    const key = this.key;
    const tags = this.#tags();
    const payloadStart = this.#payloadStart();
    const payloadEnd = payloadStart + u32(batch, start);
    assert(payloadEnd <= batch.length, 'the record is within its batch');
    const record = {
      offset: this.offset as Offset, // assigned by storage
      timestampMs: this.#timestampMs,
      key,
      tags,
      payload: batch.subarray(payloadStart, payloadEnd),
    };
    this.#at = payloadEnd;
    this.#left--;
    return record;
  }

  #tags(): readonly string[] {
    const count = u8(this.#batch, this.#at + 11);
    if (count === 0) return NO_TAGS;
    const tags: string[] = [];
    let at = this.#at + RECORD_HEADER_BYTES + u16(this.#batch, this.#at + 8);
    for (let i = 0; i < count; i++) {
      const length = u16(this.#batch, at);
      tags.push(this.#batch.toString('utf8', at + 2, at + 2 + length));
      at += 2 + length;
    }
    return tags;
  }

  #payloadStart(): number {
    const batch = this.#batch;
    let at = this.#at + RECORD_HEADER_BYTES + u16(batch, this.#at + 8);
    const tags = u8(batch, this.#at + 11);
    for (let i = 0; i < tags; i++) at += 2 + u16(batch, at);
    return at;
  }
}

function recordsStart(batch: Buffer): number {
  if (!batchHasProducer(batch)) return BATCH_HEADER_BYTES;
  return BATCH_HEADER_BYTES + 2 + u16(batch, BATCH_HEADER_BYTES) + 12;
}
