import { hash32 } from '@robustmq/stdx/hash32';
import { TopicSample } from './topic-sample.js';

/** 512 KiB: right within one in a hundred up to ten million texts. */
const BITS = 2 ** 22;

/** About how many different topics there were, without keeping any name (linear counting). */
export class DistinctCount {
  /** Made for the first value. */
  #bits: Uint32Array | undefined;
  #set = 0;
  readonly sample = new TopicSample();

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
