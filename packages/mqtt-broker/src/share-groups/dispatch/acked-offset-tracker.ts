// Tracks the messages above a share group's cursor that members have already acknowledged.
//
// The cursor is the offset of the oldest unacknowledged message. A coordinator that resumes from the cursor would
// redeliver all acknowledged messages after it. The coordinator therefore records these offsets for its
// successor (share-groups/coordinator/handover-record.ts).

import type { StoredAt } from '../../storage/log/message-position.js';

/** Offsets by message shard. */
export interface DeliveredOffsetsByShard {
  /** Members have received all messages below these offsets, except those in `left`. */
  readonly to: readonly number[];
  readonly left: readonly (readonly number[])[];
}

interface DeliveredOffsets {
  readonly to: number;
  readonly left: readonly number[];
}

export class AckedOffsetTracker {
  readonly #to: number[];
  #left: ReadonlySet<number>[];
  /** The part of `#left` that a reader has yet to pass, in descending order. */
  readonly #ahead: (number[] | undefined)[] = [];

  constructor({ to, left }: DeliveredOffsetsByShard) {
    this.#to = [...to];
    this.#left = left.map((offsets) => new Set(offsets));
  }

  has({ shard, offset }: StoredAt): boolean {
    return offset < (this.#to[shard] ?? 0) && this.#left[shard]?.has(offset) !== true;
  }

  /** Returns the first offset from this position on that is not settled. Positions must not decrease. */
  nextOpen(at: StoredAt): number {
    if (!this.has(at)) return at.offset;
    const ahead = this.#ahead[at.shard] ?? this.from(at).left.toReversed();
    this.#ahead[at.shard] = ahead;
    while ((ahead.at(-1) ?? at.offset) < at.offset) ahead.pop();
    return ahead.at(-1) ?? this.#to[at.shard] ?? at.offset;
  }

  /** Returns the tracked offsets of one shard from a position on, in order. */
  from({ shard, offset }: StoredAt): DeliveredOffsets {
    const to = Math.max(offset, this.#to[shard] ?? 0);
    return {
      to,
      left: [...(this.#left[shard] ?? [])].filter((one) => one >= offset && one < to).sort((a, b) => a - b),
    };
  }

  /** Returns a copy with other offsets for one shard. */
  with(shard: number, { to, left }: DeliveredOffsets): AckedOffsetTracker {
    const copy = new AckedOffsetTracker({ to: this.#to, left: [] });
    copy.#left = [...this.#left];
    copy.#to[shard] = to;
    copy.#left[shard] = new Set(left);
    return copy;
  }

  /**
   * Returns the tracked offsets, merged with the group's current progress. `unread` is the first undispatched offset of
   * each message shard. `assigned` are the unacknowledged messages.
   */
  offsetsWith(unread: readonly number[], assigned: Iterable<StoredAt>): DeliveredOffsetsByShard {
    const to = unread.map((offset, shard) => Math.max(offset, this.#to[shard] ?? 0));
    const left = unread.map((from, shard) => [...(this.#left[shard] ?? [])].filter((offset) => offset >= from));
    for (const { shard, offset } of assigned) left[shard]?.push(offset);
    return { to, left };
  }
}

export function settledInBoth(one: DeliveredOffsetsByShard, other: DeliveredOffsetsByShard): AckedOffsetTracker {
  const to = one.to.map((offset, shard) => Math.min(offset, other.to[shard] ?? offset));
  const left = to.map((end, shard) =>
    [...(one.left[shard] ?? []), ...(other.left[shard] ?? [])].filter((offset) => offset < end),
  );
  return new AckedOffsetTracker({ to, left });
}

export const NONE_DELIVERED = new AckedOffsetTracker({ to: [], left: [] });
