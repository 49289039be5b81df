import { hash32 } from '@robustmq/stdx/hash32';
import { DistinctTopicSketch } from './distinct-topic-sketch.js';

/** 512 KiB, which is accurate to 1% for up to ten million topics. */
const BITS = 2 ** 22;

/** Estimates the number of distinct topics without storing their names (linear counting). */
export class DistinctCount {
  /** Allocated on the first add(). */
  #bits: Uint32Array | undefined;
  #set = 0;
  readonly sample = new DistinctTopicSketch();

  add(topicName: string): void {
    this.#bits ??= new Uint32Array(BITS / 32);
    const bit = hash32(topicName) % BITS;
    const before = this.#bits[bit >>> 5] ?? 0;
    const after = before | (1 << (bit & 31));
    if (after >>> 0 === before) return;
    this.#bits[bit >>> 5] = after;
    this.#set++;
    this.sample.add(topicName);
  }

  get value(): number {
    const empty = Math.max(1, BITS - this.#set);
    return Math.round(-BITS * Math.log(empty / BITS));
  }
}
