// A sample of the topics with the smallest hashes (k minimum values). All brokers select the same topics from the same
// set, so the number of distinct topics in a cluster can be estimated without sending all names.

import { hash32 } from '@robustmq/stdx/hash32';

/** The cluster-wide topic count is exact up to this size, and accurate to about 10% above it. */
const SAMPLE_MAX = 64;

export class DistinctTopicSketch {
  /** In ascending order. */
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

/** Scrambles a hash, because names that differ only in their last character have similar hashes. */
function mixed(hash: number): number {
  let bits = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
