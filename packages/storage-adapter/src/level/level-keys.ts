// The key layout of the LevelDB driver. One database holds all shards. Numbers are big-endian, so that keys sort by
// offset. `shard` is a u32 that is assigned at creation and never reused.
//
//   byte 0  rest of the key                                       value (level-values.ts)
//   'V'     -                                                     format version, u32
//   'N'     -                                                     next shard number, u32
//   'S'     shard name (UTF-8)                                    shard number and configuration
//   'D'     shard u32                                             empty; marks a deletion in progress
//   'H'     shard u32                                             head: logStart, end, last timestamp, bytes
//   'R'     shard u32 | offset u64                                one record
//   'K'     shard u32 | key (UTF-8)                               the key's latest record: offset, size, tags
//   'T'     shard u32 | tag length u16 | tag | offset u64         empty; the tag index
//   'X'     shard u32 | time u64 | offset u64                     the key of a tombstone (compacted shards)
//   'P'     shard u32 | producer id (UTF-8)                       producer epoch and latest batches
//   'G'     group length u16 | group | shard name                 committed offset, u64
//   'F'     group name (UTF-8)                                    highest generation, u64; 0 if absent
//
// Example: record 258 of shard 7 is at 52 00000007 0000000000000102.

import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';

export interface KeyRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
}

const code = (letter: string): number => letter.charCodeAt(0);

const INDEX_KINDS = ['K', 'T', 'X', 'P'];

export const VERSION_KEY = Buffer.from('V');
export const NEXT_SHARD_KEY = Buffer.from('N');

/**
 * Tells from the start of a batch in LevelDB's log whether it was synced. A put is: 1 | key length varint | key. Only
 * batches that begin with a deletion or a head are ever written without a sync.
 */
export function isSyncedBatch(operations: Buffer): boolean {
  const [type, keyBytes = 0x80, kind = 0] = operations;
  return type === 1 && keyBytes < 0x80 && 'RPXGSN'.includes(String.fromCharCode(kind));
}

export function shardKey(name: string): Buffer {
  return Buffer.from(`S${name}`);
}

export function shardOfKey(key: Buffer): string {
  return key.toString('utf8', 1);
}

export function deletingKey(shard: number): Buffer {
  return start('D', shard).finish();
}

export function headKey(shard: number): Buffer {
  return start('H', shard).finish();
}

export function recordKey(shard: number, offset: number): Buffer {
  return start('R', shard).u64(offset).finish();
}

/** Returns the shard of a key that has its number. */
export function shardOfNumberedKey(key: Buffer): number {
  return new ByteReader(key, 1).u32();
}

export function offsetOfRecordKey(key: Buffer): number {
  return new ByteReader(key, 5).u64();
}

export function newestKey(shard: number, key: string): Buffer {
  return start('K', shard).raw(Buffer.from(key)).finish();
}

export function tagKey(shard: number, tag: string, offset: number): Buffer {
  return tagPrefix(shard, tag).u64(offset).finish();
}

export function offsetOfTagKey(key: Buffer): number {
  return new ByteReader(key, key.length - 8).u64();
}

export function tombstoneKey(shard: number, timestampMs: number, offset: number): Buffer {
  return start('X', shard).u64(timestampMs).u64(offset).finish();
}

export function offsetOfTombstoneKey(key: Buffer): number {
  return new ByteReader(key, 13).u64();
}

/** Returns the key range of a shard's tombstones before a time. */
export function tombstoneRange(shard: number, beforeMs: number): KeyRange {
  return { gte: tombstoneKey(shard, 0, 0), lt: tombstoneKey(shard, Math.max(0, beforeMs), 0) };
}

export function producerKey(shard: number, id: string): Buffer {
  return start('P', shard).raw(Buffer.from(id)).finish();
}

export function producerOfKey(key: Buffer): string {
  return key.toString('utf8', 5);
}

export function producerRange(shard: number): KeyRange {
  return prefixRange(producerKey(shard, ''));
}

export function groupKey(group: string, shard: string): Buffer {
  return groupPrefix(group).raw(Buffer.from(shard)).finish();
}

export function shardOfGroupKey(key: Buffer): string {
  return key.toString('utf8', 3 + key.readUInt16BE(1));
}

/** Returns the key range of a shard's records in [from, to). */
export function recordRange(shard: number, from: number, to: number): KeyRange {
  return { gte: recordKey(shard, from), lt: recordKey(shard, to) };
}

/** Returns the key halfway through a range of records, rounded down. */
export function middleOf({ gte, lt }: KeyRange): Buffer {
  const sum = BigInt(`0x${gte.toString('hex')}`) + BigInt(`0x${lt.toString('hex')}`);
  return Buffer.from((sum / 2n).toString(16), 'hex');
}

/** Returns the lowest key above the given one. */
export function keyAfter(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.of(0)]);
}

/** Returns the key range of a tag's index entries in [from, to). */
export function tagRange(shard: number, tag: string, from: number, to: number): KeyRange {
  return { gte: tagKey(shard, tag, from), lt: tagKey(shard, tag, to) };
}

export function groupRange(group: string): KeyRange {
  return prefixRange(groupPrefix(group).finish());
}

export function generationKey(group: string): Buffer {
  return Buffer.from(`F${group}`);
}

export function groupOfGenerationKey(key: Buffer): string {
  return key.toString('utf8', 1);
}

/** Returns the key range of all shards (S), pending deletions (D), group generations (F), offsets (G), heads (H) or records (R). */
export function kindRange(kind: 'S' | 'D' | 'F' | 'G' | 'H' | 'R'): KeyRange {
  return { gte: Buffer.from([code(kind)]), lt: Buffer.from([code(kind) + 1]) };
}

/** Returns the key ranges of a shard's records and of its indexes, in that order. */
export function shardRanges(shard: number): KeyRange[] {
  return ['R', ...INDEX_KINDS].map((kind) => prefixRange(start(kind, shard).finish()));
}

/** The key range of each index of all shards. The bounds have one length, as middleOf() requires. */
export const INDEX_RANGES: readonly KeyRange[] = INDEX_KINDS.map((kind) => ({
  gte: start(kind, 0).u64(0).finish(),
  lt: start(kind, 0xffff_ffff).u64(0).finish(),
}));

function prefixRange(prefix: Buffer): KeyRange {
  const lt = Buffer.from(prefix);
  for (let at = lt.length - 1; at >= 0; at--) {
    const byte = lt[at] ?? 0;
    if (byte < 0xff) {
      lt[at] = byte + 1;
      return { gte: prefix, lt: lt.subarray(0, at + 1) };
    }
  }
  return { gte: prefix, lt }; // not reached: the first byte is a letter
}

function tagPrefix(shard: number, tag: string): ByteWriter {
  const bytes = Buffer.from(tag);
  return start('T', shard).u16(bytes.length).raw(bytes);
}

function groupPrefix(group: string): ByteWriter {
  const bytes = Buffer.from(group);
  return new ByteWriter(32).u8(code('G')).u16(bytes.length).raw(bytes);
}

function start(kind: string, shard: number): ByteWriter {
  return new ByteWriter(32).u8(code(kind)).u32(shard);
}
