// The newest batches of all shards, in memory, within one bound, so that tail readers never touch the disk.
//
// Invariants:
//   - Batches leave in the order they came, over all shards: what a shard keeps is a suffix of it.
//   - A batch that is not in its segment file yet never leaves: a reader finds every committed batch here or there.

import { assert } from '@robustmq/stdx/assert';
import { firstWhere } from '@robustmq/stdx/first-where';
import type { BatchTail, StoredBatch } from './stored-batch.js';

/**
 * Heap that a cached batch takes beside its bytes: its object, the view of its buffer, and two list entries. Under a
 * light load each batch is one small message, and this is most of the memory.
 */
const BATCH_OVERHEAD_BYTES = 256;

const costOf = ({ buffer }: StoredBatch): number => buffer.length + BATCH_OVERHEAD_BYTES;

/** One shard's part of the cache. */
export class ShardTail implements BatchTail {
  /** Undefined before the head, so that batches which have left are not kept in memory. */
  #batches: (StoredBatch | undefined)[] = [];
  #head = 0;

  /** Offsets from here on are in memory; undefined when none is. */
  get start(): number | undefined {
    return this.#batches[this.#head]?.baseOffset;
  }

  /** The batches from the one that holds `offset` on; `offset` is at or behind start. */
  *from(offset: number): Generator<StoredBatch> {
    for (let next = this.#find(offset); next < this.#batches.length; next++) yield this.#within(next);
  }

  /** The first batch appended at or after a time. */
  firstAtTime(timestampMs: number): StoredBatch | undefined {
    const { length } = this.#batches;
    return this.#batches[firstWhere(this.#head, length, (index) => this.#within(index).timestampMs >= timestampMs)];
  }

  push(batch: StoredBatch): void {
    assert((this.#batches.at(-1)?.endOffset ?? 0) <= batch.baseOffset, 'batches come in the order of offsets');
    this.#batches.push(batch);
  }

  /** Lets the batches before an offset go: compaction made other ones of them. */
  dropBefore(offset: number): void {
    for (let oldest = this.#batches[this.#head]; oldest && oldest.endOffset <= offset; ) {
      this.shift(oldest);
      oldest = this.#batches[this.#head];
    }
  }

  /** Lets the oldest batch go; nothing when it went before. */
  shift(batch: StoredBatch): void {
    if (this.#batches[this.#head] !== batch) return; // it was dropped before
    this.#batches[this.#head++] = undefined;
    if (this.#head < 64 || this.#head * 2 < this.#batches.length) return;
    this.#batches = this.#batches.slice(this.#head);
    this.#head = 0;
  }

  /** The index of the first batch that ends behind the offset; the length when there is none. */
  #find(offset: number): number {
    return firstWhere(this.#head, this.#batches.length, (index) => this.#within(index).endOffset > offset);
  }

  #within(index: number): StoredBatch {
    const batch = this.#batches[index];
    assert(batch, 'nothing before the head is read');
    return batch;
  }
}

/** Bounds the memory of all tails on one disk. */
export class TailCache {
  readonly #bytesMax: number;
  /** Undefined before the head, as in `ShardTail`. */
  #fifo: (StoredBatch | undefined)[] = [];
  #head = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(batch: StoredBatch): void {
    batch.tail.push(batch);
    this.#fifo.push(batch);
    this.#bytes += costOf(batch);
    if (this.#bytes > this.#bytesMax) this.evict();
  }

  /** Lets the oldest written batches go until the bound holds. */
  evict(): void {
    while (this.#bytes > this.#bytesMax) {
      const oldest = this.#fifo[this.#head];
      if (!oldest?.written) break; // its segment file has not got it yet
      oldest.tail.shift(oldest);
      this.#bytes -= costOf(oldest);
      assert(this.#bytes >= 0, 'the bytes in memory are counted');
      // else it may be on its way to the file, which is as good as gone
      if (!oldest.segment.isDiscarded) oldest.slab?.giveBack();
      this.#fifo[this.#head++] = undefined;
    }
    if (this.#head < 1024 || this.#head * 2 < this.#fifo.length) return;
    this.#fifo = this.#fifo.slice(this.#head);
    this.#head = 0;
  }
}
