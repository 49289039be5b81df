// Indexes which blocks of a segment contain a label (a key or a tag). A block is a run of records, identified by its
// first offset. Hashes can collide, so a reader must check the records in the block.
//
// Invariants:
//   - The index contains only committed records, all below `upTo`.
//   - The index has no false negatives below `upTo`.
//   - An index file is valid only if the segment's identity, size, digest and end offset match. Otherwise the index is
//     rebuilt from the segment.
//
// Format of `<segment>.lbl`, big-endian:
//    0  u32  magic 0x524d4a4c "RMJL"
//    4  u32  CRC-32 of bytes 8 to the end
//    8  u8   version, 1; then three zero bytes
//   12  u32  shardUid      16  u32  epoch      20  u32  generation
//   24  u64  endOffset of the closed segment
//   32  u64  size of the segment file
//   40  u32  segment digest
//   44  u32  block count, then per block: u64 first offset
//    .  u32  entry count, then per entry: u64 hash * 2^20 + block, ascending

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { firstWhere } from '@robustmq/stdx/binary-search';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { KiB } from '@robustmq/stdx/byte-size';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import type { StoredRecord } from '@robustmq/storage-adapter';
import type { Segment } from '../segment/segment.js';
import { keyHash, tagHash } from './key-tag-hash.js';

const MAGIC = 0x524d4a4c;
const VERSION = 1;
const CRC_START = 8;
const HEADER_BYTES = 48;
/** Each hit reads one block. Smaller blocks need more index entries. */
const BLOCK_BYTES = 64 * KiB;
const BLOCK_RECORDS = 1024;
/** A 32-bit hash and a block number are packed into 52 of a double's 53 exact bits. */
const BLOCKS_MAX = 2 ** 20;
/** New entries are merged into the sorted array when this many have accumulated. */
const RECENT_MAX = 65_536;

export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

export class KeyTagIndex {
  /** The first offset of each block. */
  readonly #blocks: number[];
  /** Entries of the form hash * 2^20 + block, ascending. */
  #sorted: Float64Array;
  /** The entries not yet merged into #sorted: blocks by hash. */
  #recent = new Map<number, number[]>();
  #recentCount = 0;
  #upTo: number;
  #blockBytes = 0;
  #blockRecords = 0;

  constructor(baseOffset: number, kept?: { readonly blocks: number[]; readonly sorted: Float64Array }) {
    this.#upTo = baseOffset;
    this.#blocks = kept?.blocks ?? [];
    this.#sorted = kept?.sorted ?? new Float64Array(0);
  }

  /** The offset below which all records are indexed. */
  get upTo(): number {
    return this.#upTo;
  }

  /** The approximate memory usage. */
  get memoryBytes(): number {
    return this.#sorted.byteLength + this.#recentCount * 64 + this.#blocks.length * 8 + 256;
  }

  /** Adds the next committed record of the segment. */
  add({ offset, key, tags, payload }: StoredRecord): void {
    assert(offset >= this.#upTo, 'records are added in order');
    if (this.#blocks.length === 0 || this.#blockBytes >= BLOCK_BYTES || this.#blockRecords >= BLOCK_RECORDS) {
      assert(this.#blocks.length < BLOCKS_MAX, 'the block number fits into an index entry');
      this.#blocks.push(offset);
      this.#blockBytes = 0;
      this.#blockRecords = 0;
    }
    this.#blockBytes += payload.length;
    this.#blockRecords++;
    if (key !== undefined) this.#put(keyHash(key));
    for (const tag of tags) this.#put(tagHash(tag));
    this.#upTo = offset + 1;
  }

  /** Records that the segment has no further records below `offset`. */
  coverTo(offset: number): void {
    this.#upTo = Math.max(this.#upTo, offset);
  }

  /** Returns the offset ranges that may contain the hash, oldest first. */
  rangesOf(hash: number): OffsetRange[] {
    const first = hash * BLOCKS_MAX;
    const ranges: OffsetRange[] = [];
    for (let next = lowerBound(this.#sorted, first); next < this.#sorted.length; next++) {
      const entry = at(this.#sorted, next);
      if (entry >= first + BLOCKS_MAX) break;
      ranges.push(this.#rangeOf(entry - first));
    }
    for (const block of this.#recent.get(hash) ?? []) {
      const range = this.#rangeOf(block);
      assert(range.from >= (ranges.at(-1)?.from ?? 0), 'ranges are returned oldest first');
      if (range.from !== ranges.at(-1)?.from) ranges.push(range); // a block can be in both #sorted and #recent
    }
    return ranges;
  }

  /** Encodes the index file. The segment must be closed and fully indexed. */
  encode(segment: Segment): Buffer {
    assert(segment.state === 'closed' && this.#upTo === segment.endOffset, 'only a complete index is saved');
    this.#merge();
    const writer = new ByteWriter(HEADER_BYTES + (this.#blocks.length + this.#sorted.length) * 8 + 4);
    writer.u32(MAGIC).u32(0).u8(VERSION).u8(0).u16(0);
    writer.u32(segment.shardUid).u32(segment.epoch).u32(segment.generation);
    writer.u64(segment.endOffset).u64(segment.bytes).u32(segment.digest);
    writer.u32(this.#blocks.length);
    for (const offset of this.#blocks) writer.u64(offset);
    writer.u32(this.#sorted.length);
    for (const entry of this.#sorted) writer.u64(entry);
    const bytes = writer.finish();
    bytes.writeUInt32BE(crc32(bytes.subarray(CRC_START)), 4);
    return bytes;
  }

  /** Decodes an index file. Returns undefined if it is corrupt or does not match the segment. */
  static decode(bytes: Buffer, segment: Segment): KeyTagIndex | undefined {
    if (bytes.length < HEADER_BYTES + 4 || bytes.readUInt32BE(0) !== MAGIC || bytes[8] !== VERSION) return undefined;
    if (crc32(bytes.subarray(CRC_START)) !== bytes.readUInt32BE(4)) return undefined;
    const reader = new ByteReader(bytes, 12);
    const { shardUid, epoch, generation, endOffset, digest } = segment;
    const isNamed = reader.u32() === shardUid && reader.u32() === epoch && reader.u32() === generation;
    const isWhole = reader.u64() === endOffset && reader.u64() === segment.bytes && reader.u32() === digest;
    if (!isNamed || !isWhole) return undefined;
    const blocks = Array.from({ length: reader.count(8) }, () => reader.u64());
    const sorted = Float64Array.from({ length: reader.count(8) }, () => reader.u64());
    const index = new KeyTagIndex(segment.baseOffset, { blocks, sorted });
    index.coverTo(endOffset);
    return index;
  }

  #put(hash: number): void {
    const block = this.#blocks.length - 1;
    assert(block >= 0, 'a label is in a block');
    const known = this.#recent.get(hash);
    if (known === undefined) this.#recent.set(hash, [block]);
    else if (known.at(-1) === block) return;
    else known.push(block);
    if (++this.#recentCount >= RECENT_MAX) this.#merge();
  }

  /** Merges the recent entries into the sorted array and drops duplicates. */
  #merge(): void {
    if (this.#recentCount === 0) return;
    const all = new Float64Array(this.#sorted.length + this.#recentCount);
    all.set(this.#sorted);
    let count = this.#sorted.length;
    for (const [hash, blocks] of this.#recent) for (const block of blocks) all[count++] = hash * BLOCKS_MAX + block;
    all.sort();
    this.#sorted = withoutDuplicates(all);
    this.#recent = new Map();
    this.#recentCount = 0;
  }

  #rangeOf(block: number): OffsetRange {
    const from = this.#blocks[block];
    assert(from !== undefined, 'an entry refers to an existing block');
    return { from, to: this.#blocks[block + 1] ?? this.#upTo };
  }
}

function withoutDuplicates(sorted: Float64Array): Float64Array {
  let kept = 0;
  for (const entry of sorted) if (kept === 0 || sorted[kept - 1] !== entry) sorted[kept++] = entry;
  return kept === sorted.length ? sorted : sorted.slice(0, kept);
}

function lowerBound(sorted: Float64Array, wanted: number): number {
  return firstWhere(0, sorted.length, (index) => at(sorted, index) >= wanted);
}
