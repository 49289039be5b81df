// Remembers the messages that members of a share group have had above its place in the log.
//
// The place is that of the oldest message that a member has not acknowledged. A broker that goes on from there would
// hand out again all that others had acknowledged behind it, so a broker that ends in order tells the next one
// (shared-subscriptions/handover-record.ts).

import type { StoredAt } from '../log/stored-at.js';

/** Offsets by message shard. */
export interface HandedAheadOffsets {
  /** Below these offsets members have had all messages but those that are `left`. */
  readonly to: readonly number[];
  readonly left: readonly (readonly number[])[];
}

export class HandedAhead {
  readonly #to: readonly number[];
  readonly #left: readonly ReadonlySet<number>[];

  constructor({ to, left }: HandedAheadOffsets) {
    this.#to = to;
    this.#left = left.map((offsets) => new Set(offsets));
  }

  has({ shard, offset }: StoredAt): boolean {
    return offset < (this.#to[shard] ?? 0) && this.#left[shard]?.has(offset) !== true;
  }

  /**
   * `unread`: by message shard, from where on the group was handed nothing since. `assigned`: what members have not
   * acknowledged.
   */
  offsetsWith(unread: readonly number[], assigned: Iterable<StoredAt>): HandedAheadOffsets {
    const to = unread.map((offset, shard) => Math.max(offset, this.#to[shard] ?? 0));
    const left = unread.map((from, shard) => [...(this.#left[shard] ?? [])].filter((offset) => offset >= from));
    for (const { shard, offset } of assigned) left[shard]?.push(offset);
    return { to, left };
  }
}

export const NOTHING_AHEAD = new HandedAhead({ to: [], left: [] });
