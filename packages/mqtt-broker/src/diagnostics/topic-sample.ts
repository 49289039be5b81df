// Some of many topics, chosen by their hashes: those with the smallest. Brokers that know the same topics choose the
// same ones, so that their samples tell how many topics they know together, though no broker sends all names.

import { hash32 } from '@robustmq/stdx/hash32';

/** Exact up to so many topics; beyond it the number of topics that several brokers know is right within a tenth. */
const SAMPLE_MAX = 64;

export class TopicSample {
  /** The smallest first. */
  readonly hashes: number[] = [];

  add(topicName: string): void {
    const hash = mixed(hash32(topicName));
    const { hashes } = this;
    if (hashes.length === SAMPLE_MAX && hash >= (hashes.at(-1) ?? 0)) return;
    let at = hashes.length;
    while (at > 0 && (hashes[at - 1] ?? 0) >= hash) at--;
    if (hashes[at] === hash) return;
    hashes.splice(at, 0, hash);
    if (hashes.length > SAMPLE_MAX) hashes.pop();
  }
}

/** Names that differ in their last letter only have hashes that lie together; these do not. */
function mixed(hash: number): number {
  let bits = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
