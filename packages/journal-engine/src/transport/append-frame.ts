// The wire format of the Append stream. All integers are big-endian.
//
//   request: a sequence of appends, each
//     0  u32  size of the rest of this append
//     4  u32  CRC-32 of the rest of this append
//     8  u64  ordinal: counts the appends of the stream from 1
//    16  u16  size of the shard name, then the name
//        u16  size of the producer id, 0 for no producer; otherwise the id, u32 epoch, u64 sequence (producer-codec.ts)
//        u32  record count; its three highest bits tell whether ifEnd, feed hints and a delay are present, and the
//             fourth marks the priority `reclaim`
//        u64  ifEnd
//        u32  number of feed hints, each: u64 listener, u64 version, u32 first record, u32 record count,
//             u32 number of needed records, and a u32 index for each, counted from the first record
//        u8   delay: the milliseconds for which the append may wait for others
//        the records, encoded as in a batch
//
//   response: a sequence of outcomes, each
//     0  u64  ordinal of the append; 0 in a welcome and in `replicating`
//     8  u8   0 done, 1 refused, 2 welcome, 3 arriving, 4 replicating
//        done     u64 firstOffset
//        refused  u32 size and text of the error code, u32 size and text of the message
//        welcome  u32 window: maximum in-flight bytes of appends
//        arriving     nothing: slices of the append after this ordinal have arrived
//        replicating  u32 size and name of a shard whose replication has made progress
//
// Invariants:
//   - The first outcome of a stream is its only welcome.
//   - Only a client that has announced support for them gets the reports `arriving` and `replicating`.
//   - An append's checksum is verified before any of its content is used.

import { assert } from '@robustmq/stdx/assert';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import { writeU64 } from '@robustmq/stdx/u64';
import type { AppendOptions, AppendRecord, FeedHint, Producer } from '@robustmq/storage-adapter';
import { encodeProducer, encodeRecords, producerBytes } from '../batch/batch-encoder.js';
import { fromEncodedProducer } from '../batch/producer-codec.js';
import { RecordReader } from '../batch/record-reader.js';

const FIXED_BYTES = 16;
const CHECKED_FROM = 8;
const NO_PRODUCER_BYTES = 2;
/** Flags in the record count field. Real counts are far smaller. */
const HAS_IF_END = 0x8000_0000;
const HAS_HINTS = 0x4000_0000;
const HAS_DELAY = 0x2000_0000;
const IS_RECLAIM = 0x1000_0000;

/** A feed hint for the records from `from` to `to`, exclusive. Its indexes count from `from`. */
export interface RangeHint extends FeedHint {
  readonly from: number;
  readonly to: number;
}

export interface FramedAppend {
  readonly shard: string;
  readonly producer: Producer | undefined;
  readonly ifEnd?: number | undefined;
  readonly hints?: readonly RangeHint[] | undefined;
  readonly delayMs?: number;
  readonly priority?: AppendOptions['priority'];
  /** The caller's appends that are sent as one. */
  readonly appends: readonly { readonly records: readonly AppendRecord[] }[];
  readonly recordCount: number;
  /** The total size of the records; see recordBytes(). */
  readonly recordBytes: number;
}

export interface ReceivedAppend {
  readonly ordinal: number;
  readonly shard: string;
  readonly producer: Producer | undefined;
  readonly ifEnd: number | undefined;
  readonly hints: readonly RangeHint[] | undefined;
  readonly delayMs: number;
  readonly priority: AppendOptions['priority'];
  readonly records: readonly AppendRecord[];
  /** The encoded size of the append. */
  readonly bytes: number;
}

export type Outcome =
  | { readonly kind: 'done'; readonly ordinal: number; readonly firstOffset: number }
  | { readonly kind: 'refused'; readonly ordinal: number; readonly code: string; readonly message: string }
  | { readonly kind: 'welcome'; readonly windowBytes: number }
  | { readonly kind: 'arriving'; readonly ordinal: number }
  | { readonly kind: 'replicating'; readonly shard: string };

export const hintBytes = (needed: readonly number[]): number => 28 + 4 * needed.length;

/** Returns the encoded size of an append. */
export function framedBytes({
  shard,
  producer,
  ifEnd,
  hints,
  delayMs,
  recordBytes,
}: Omit<FramedAppend, 'appends'>): number {
  const named = producer ? producerBytes(producer) : NO_PRODUCER_BYTES;
  const hinted = hints?.reduce((sum, { needed }) => sum + hintBytes(needed), 4) ?? 0;
  const optional = (ifEnd === undefined ? 0 : 8) + hinted + (delayMs ? 1 : 0);
  return FIXED_BYTES + 2 + Buffer.byteLength(shard) + named + 4 + optional + recordBytes;
}

/** Writes one append, which takes framedBytes() bytes. Returns the end position. */
export function writeAppend(into: Buffer, append: FramedAppend, target: { ordinal: number; at: number }): number {
  const start = target.at;
  assert(target.ordinal > 0, 'append ordinals start at 1');
  writeU64(into, target.ordinal, start + 8);
  let at = writeName(into, append.shard, start + FIXED_BYTES);
  at = append.producer ? encodeProducer(into, append.producer, at) : into.writeUInt16BE(0, at);
  const { recordCount, ifEnd, hints, delayMs, priority } = append;
  assert(recordCount < IS_RECLAIM, 'the record count leaves the flag bits free');
  const flags = (ifEnd === undefined ? 0 : HAS_IF_END) + (hints ? HAS_HINTS : 0) + (delayMs ? HAS_DELAY : 0);
  at = into.writeUInt32BE(flags + (priority === 'reclaim' ? IS_RECLAIM : 0) + recordCount, at);
  if (ifEnd !== undefined) {
    writeU64(into, ifEnd, at);
    at += 8;
  }
  if (hints) at = writeHints(into, hints, at);
  if (delayMs) at = into.writeUInt8(delayMs, at);
  let delta = 0;
  for (const { records } of append.appends) {
    at = encodeRecords(into, records, { at, delta });
    delta += records.length;
  }
  assert(delta === append.recordCount, 'the append has the declared record count');
  into.writeUInt32BE(at - start - 4, start);
  into.writeUInt32BE(crc32(into.subarray(start + CHECKED_FROM, at)), start + 4);
  return at;
}

function writeName(into: Buffer, text: string, at: number): number {
  const bytes = into.write(text, at + 2, 'utf8');
  into.writeUInt16BE(bytes, at);
  return at + 2 + bytes;
}

function writeHints(into: Buffer, hints: readonly RangeHint[], start: number): number {
  let at = into.writeUInt32BE(hints.length, start);
  for (const { listener, version, from, to, needed } of hints) {
    at = writeU64(into, listener, at);
    at = writeU64(into, version, at);
    at = into.writeUInt32BE(from, at);
    at = into.writeUInt32BE(to - from, at);
    at = into.writeUInt32BE(needed.length, at);
    for (const index of needed) at = into.writeUInt32BE(index, at);
  }
  return at;
}

function readHints(reader: ByteReader, recordCount: number): RangeHint[] {
  const hints: RangeHint[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const listener = reader.u64();
    const version = reader.u64();
    const from = reader.u32();
    const to = from + reader.u32();
    if (to > recordCount) throw new RangeError('a feed hint extends beyond its append');
    const needed: number[] = [];
    for (let count = reader.u32(); count > 0; count--) needed.push(reader.u32());
    hints.push({ listener, version, from, to, needed });
  }
  return hints;
}

/** Yields the appends of a frame in order. Throws RangeError on malformed input. */
export function* readAppends(frame: Buffer): Iterable<ReceivedAppend> {
  for (let at = 0; at < frame.length; ) {
    if (frame.length - at < FIXED_BYTES) throw new RangeError(`${frame.length - at} bytes are too few for an append`);
    const end = at + 4 + frame.readUInt32BE(at);
    if (end > frame.length || end < at + FIXED_BYTES) throw new RangeError('an append extends beyond its frame');
    if (crc32(frame.subarray(at + CHECKED_FROM, end)) !== frame.readUInt32BE(at + 4))
      throw new RangeError('an append is corrupt: its checksum differs');
    yield readAppend(frame, at, end);
    at = end;
  }
}

function readAppend(frame: Buffer, start: number, end: number): ReceivedAppend {
  const reader = new ByteReader(frame.subarray(start, end), CHECKED_FROM);
  const ordinal = reader.u64();
  const shard = reader.raw(reader.u16()).toString();
  const idBytes = reader.u16();
  const producer =
    idBytes === 0
      ? undefined
      : fromEncodedProducer({ id: reader.raw(idBytes).toString(), epoch: reader.u32(), sequence: reader.u64() });
  const counted = reader.u32();
  const ifEnd = counted >= HAS_IF_END ? reader.u64() : undefined;
  const count = counted % IS_RECLAIM;
  const priority = counted & IS_RECLAIM ? 'reclaim' : undefined;
  const hints = counted & HAS_HINTS ? readHints(reader, count) : undefined;
  const delayMs = counted & HAS_DELAY ? reader.u8() : 0;
  const found = new RecordReader(frame, start + reader.position, end);
  const records: AppendRecord[] = [];
  for (let i = 0; i < count; i++) {
    const { key, tags, payload } = found.next();
    records.push(key === undefined ? { tags, payload } : { key, tags, payload });
  }
  if (!found.done) throw new RangeError('an append is longer than its records');
  return { ordinal, shard, producer, ifEnd, hints, delayMs, priority, records, bytes: end - start };
}

/** Encodes outcomes into one frame, after `header` reserved bytes. */
export class OutcomeWriter {
  readonly #writer = new ByteWriter(256);
  #count = 0;

  constructor(header: number) {
    this.#writer.raw(Buffer.alloc(header));
  }

  get count(): number {
    return this.#count;
  }

  add(outcome: Outcome): void {
    this.#count++;
    switch (outcome.kind) {
      case 'done':
        this.#writer.u64(outcome.ordinal).u8(0).u64(outcome.firstOffset);
        return;
      case 'refused':
        this.#writer.u64(outcome.ordinal).u8(1).string(outcome.code).string(outcome.message);
        return;
      case 'welcome':
        this.#writer.u64(0).u8(2).u32(outcome.windowBytes);
        return;
      case 'arriving':
        this.#writer.u64(outcome.ordinal).u8(3);
        return;
      case 'replicating':
        this.#writer.u64(0).u8(4).string(outcome.shard);
        return;
    }
  }

  /** Returns the frame. The writer must not be used afterwards. */
  finish(): Buffer {
    return this.#writer.finish();
  }
}

/** Yields the outcomes of a frame. Throws RangeError or UnexpectedEnd on malformed input. */
export function* readOutcomes(frame: Buffer): Iterable<Outcome> {
  const reader = new ByteReader(frame);
  while (reader.left > 0) {
    const ordinal = reader.u64();
    const kind = reader.u8();
    if (kind === 0) yield { kind: 'done', ordinal, firstOffset: reader.u64() };
    else if (kind === 1) yield { kind: 'refused', ordinal, code: reader.string(), message: reader.string() };
    else if (kind === 2) yield { kind: 'welcome', windowBytes: reader.u32() };
    else if (kind === 3) yield { kind: 'arriving', ordinal };
    else if (kind === 4) yield { kind: 'replicating', shard: reader.string() };
    else throw new RangeError(`unknown outcome kind ${kind}`);
  }
}
