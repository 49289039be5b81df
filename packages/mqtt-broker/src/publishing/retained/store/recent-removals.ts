// Tracks when the retained message of a topic was removed, and through which bridge.
//
// The removal time is stored in a tag of the tombstone, which has no payload. The storage timestamp is unsuitable,
// because it can be later than the publish time of a message that immediately follows the removal.
//
// A second tag names the bridge, which must not send the removal back. Earlier versions ignore that tag.

import { assert } from '@robustmq/stdx/assert';
import { clientKind } from '../../../access/client-kinds.js';
import type { KeyedAppend, KeyedRecord } from '../../../storage/log/compacted-shard-cache.js';
import { deleteOldest } from './evict-oldest-map-entry.js';

/**
 * Maximum number of removal times to remember. It is enough for the packets that clients resend after a reconnect. An
 * entry costs little more than its topic name.
 */
const REMOVALS_MAX = 4096;
const TIME_TAG = 'removed-at:';
const ORIGIN_TAG = 'removed-through:';

export interface Removal {
  readonly topicName: string;
  readonly removedAtMs: number;
  /** The client id of the bridge through which the removal came, or ''. */
  readonly origin: string;
}

/** Removals by topic. The oldest entries are evicted. */
export class RecentRemovals {
  readonly #removals = new Map<string, Removal>();

  get(topicName: string): Removal | undefined {
    return this.#removals.get(topicName);
  }

  topicNames(): string[] {
    return [...this.#removals.keys()];
  }

  record(removal: Removal): void {
    this.#removals.delete(removal.topicName); // moves the entry to the end
    this.#removals.set(removal.topicName, removal);
    if (this.#removals.size <= REMOVALS_MAX) return;
    deleteOldest(this.#removals);
    assert(this.#removals.size === REMOVALS_MAX, 'removal times must stay bounded');
  }
}

/** Returns the origin of a removal that is due to this message. */
export function originOf({ publisherId }: { readonly publisherId: string }): string {
  return clientKind(publisherId).isNamedInRemovals ? publisherId : '';
}

export function removalRecord({ topicName, removedAtMs, origin }: Removal): KeyedAppend {
  const tags = [`${TIME_TAG}${removedAtMs}`];
  if (origin !== '') tags.push(`${ORIGIN_TAG}${origin}`);
  return { key: topicName, tags, payload: Buffer.alloc(0) };
}

/** Reads a tombstone. The time falls back to the storage timestamp, because earlier versions wrote no tag. */
export function removalOf({ key, tags, timestampMs }: KeyedRecord): Removal {
  const tagged = (prefix: string) => tags.find((one) => one.startsWith(prefix))?.slice(prefix.length);
  const atMs = Number(tagged(TIME_TAG));
  const removedAtMs = Number.isSafeInteger(atMs) ? atMs : timestampMs;
  return { topicName: key, removedAtMs, origin: tagged(ORIGIN_TAG) ?? '' };
}
