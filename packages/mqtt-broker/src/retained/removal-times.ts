// Remembers when the retained message of a topic was removed.
//
// The record of a removal has no payload that could say it, and its time in storage is later than that of a message
// that was published right behind the removal: so a tag says it.

import { assert } from '@robustmq/stdx/assert';
import type { StoredRecord } from '@robustmq/storage-adapter';
import type { KeyedAppend } from '../log/mirrored-shard.js';
import { deleteOldest } from './delete-oldest.js';

/** Enough for the clients that come back with a packet of before; each costs little more than its topic name. */
const REMOVALS_KNOWN = 4096;
const TAG = 'removed-at:';

/** Removal times by topic. The oldest are forgotten. */
export class RemovalTimes {
  readonly #times = new Map<string, number>();

  get(topicName: string): number | undefined {
    return this.#times.get(topicName);
  }

  topicNames(): string[] {
    return [...this.#times.keys()];
  }

  note(topicName: string, atMs: number): void {
    this.#times.delete(topicName); // to the back
    this.#times.set(topicName, atMs);
    if (this.#times.size <= REMOVALS_KNOWN) return;
    deleteOldest(this.#times);
    assert(this.#times.size === REMOVALS_KNOWN, 'so many removals are remembered');
  }
}

export function removalRecord(topicName: string, atMs: number): KeyedAppend {
  return { key: topicName, tags: [`${TAG}${atMs}`], payload: Buffer.alloc(0) };
}

/** Older versions wrote no tag. */
export function timeOfRemoval({ tags, timestampMs }: StoredRecord): number {
  const tag = tags.find((one) => one.startsWith(TAG));
  const atMs = tag === undefined ? Number.NaN : Number(tag.slice(TAG.length));
  return Number.isSafeInteger(atMs) ? atMs : timestampMs;
}
