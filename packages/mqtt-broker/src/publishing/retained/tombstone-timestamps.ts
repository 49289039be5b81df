// Tracks when the retained message of a topic was removed.
//
// The removal time is stored in a tag of the tombstone, which has no payload. The storage timestamp is unsuitable,
// because it can be later than the publish time of a message that immediately follows the removal.

import { assert } from '@robustmq/stdx/assert';
import type { StoredRecord } from '@robustmq/storage-adapter';
import type { KeyedAppend } from '../../storage/log/compacted-shard-cache.js';
import { deleteOldest } from './evict-oldest-map-entry.js';

/**
 * Maximum number of removal times to remember. It is enough for the packets that clients resend after a reconnect. An
 * entry costs little more than its topic name.
 */
const REMOVALS_KNOWN = 4096;
const TAG = 'removed-at:';

/** Removal times by topic. The oldest entries are evicted. */
export class TombstoneTimestamps {
  readonly #times = new Map<string, number>();

  get(topicName: string): number | undefined {
    return this.#times.get(topicName);
  }

  topicNames(): string[] {
    return [...this.#times.keys()];
  }

  record(topicName: string, atMs: number): void {
    this.#times.delete(topicName); // moves the entry to the end
    this.#times.set(topicName, atMs);
    if (this.#times.size <= REMOVALS_KNOWN) return;
    deleteOldest(this.#times);
    assert(this.#times.size === REMOVALS_KNOWN, 'removal times must stay bounded');
  }
}

export function removalRecord(topicName: string, atMs: number): KeyedAppend {
  return { key: topicName, tags: [`${TAG}${atMs}`], payload: Buffer.alloc(0) };
}

/**
 * Returns the removal time of a tombstone. Falls back to the storage timestamp, because earlier versions wrote no tag.
 */
export function timeOfRemoval({ tags, timestampMs }: StoredRecord): number {
  const tag = tags.find((one) => one.startsWith(TAG));
  const atMs = tag === undefined ? Number.NaN : Number(tag.slice(TAG.length));
  return Number.isSafeInteger(atMs) ? atMs : timestampMs;
}
