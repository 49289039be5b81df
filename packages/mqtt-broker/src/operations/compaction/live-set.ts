// The records of one message shard that compaction must keep. Every change can only add records. Pure.

import { TopicTrie } from '../../sessions/routing/topic-trie.js';
import { StoredMessage } from '../../storage/log/stored-message.js';

/** One reason to keep records. */
export type Pin =
  /** The record at the offset, or all records below it, or all records from it on. */
  | readonly [shard: number, kind: 'at' | 'below' | 'from', offset: number]
  /** The records that match the topic filter, from the offset on. */
  | readonly [shard: number, kind: 'matching', offset: number, filter: string];

/** The end is exclusive. */
export type OffsetRange = readonly [from: number, to: number];

export class LiveSet {
  readonly #offsets = new Set<number>();
  readonly #filters = new TopicTrie<number>();
  /** Only records from `start` up to `horizon` may be deleted. */
  start = 0;
  horizon: number;
  /** No record between `start` and this offset is live. */
  firstPinned = Number.POSITIVE_INFINITY;

  constructor(horizon: number) {
    this.horizon = horizon;
  }

  add([, kind, offset, filter]: Pin): void {
    if (kind === 'below') this.start = Math.max(this.start, offset);
    else if (kind === 'from') this.horizon = Math.min(this.horizon, offset);
    else if (offset < this.horizon) {
      this.firstPinned = Math.min(this.firstPinned, offset);
      if (filter === undefined) this.#offsets.add(offset);
      else this.#filters.set(filter, Math.min(offset, this.#filters.get(filter) ?? offset));
    }
  }

  has(offset: number, payload: Buffer): boolean {
    if (offset < this.start || offset >= this.horizon || this.#offsets.has(offset)) return true;
    const starts: number[] = [];
    try {
      this.#filters.collect(new StoredMessage(payload).topicName, starts);
    } catch {
      return true; // a later release may be able to decode it
    }
    return starts.some((start) => start <= offset);
  }

  /** Returns ranges that contain every record which a reader needs in this set, but not in the later one. */
  releasedIn(later: LiveSet): OffsetRange[] {
    const ranges: OffsetRange[] = [];
    for (const offset of this.#offsets) if (!later.#offsets.has(offset)) ranges.push([offset, offset + 1]);
    for (const [filter, from] of this.#filters.entries()) {
      const to = later.#filters.get(filter) ?? Number.POSITIVE_INFINITY;
      if (to > from) ranges.push([from, to]);
    }
    return ranges;
  }

  /** Yields pins from which another broker can rebuild the set. */
  *pins(shard: number): Generator<Pin> {
    yield [shard, 'below', this.start];
    yield [shard, 'from', this.horizon];
    for (const offset of this.#offsets) yield [shard, 'at', offset];
    for (const [filter, offset] of this.#filters.entries()) yield [shard, 'matching', offset, filter];
  }
}

/** The live sets of the shards in a round, by shard. */
export type LiveSets = ReadonlyMap<number, LiveSet>;

export function addPins(sets: LiveSets, pins: Iterable<Pin>): void {
  for (const pin of pins) sets.get(pin[0])?.add(pin);
}
