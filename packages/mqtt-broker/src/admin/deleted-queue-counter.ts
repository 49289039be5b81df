// Counts the messages of deleted queues in one pass over the log, because a whole fleet may expire at once, and its
// queues share their offset ranges. What cannot be read within the budget is counted whole, which gives an upper bound.

import { at } from '@robustmq/stdx/at';
import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { forEachTimeSliced, SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import type { StoredAt } from '../log/message-position.js';
import { containsOffset, countOffsets, type OffsetRange } from '../log/offset-ranges.js';
import { expiryNow, type OutgoingMessage } from '../protocol/outgoing-message.js';
import { TopicTrie } from '../routing/topic-trie.js';
import type { BacklogCounterDeps, BacklogSnapshot, StoredBacklog } from './backlog-counter.js';
import { inspectRecords, READ_RECORDS_MAX } from './message-inspection.js';

export interface DeletedBacklog extends BacklogSnapshot {
  /** Each message matches one of these. Undefined if any topic may occur. */
  readonly filters?: readonly string[] | undefined;
  /** The messages that peers had stored, but that this broker had not dispatched yet. `from` is by shard. */
  readonly undispatched?:
    | { readonly from: readonly number[]; readonly includes: StoredBacklog['includes'] }
    | undefined;
}

/** The counter adds to `messages` and `expired`, and clears `isExact`. */
export interface QueueTally {
  readonly backlog: DeletedBacklog;
  /** By shard, the offset below which the messages are already recorded as deleted by retention. */
  readonly recordedTo: readonly number[];
  messages: number;
  expired: number;
  isExact: boolean;
}

/** Each queue adds one more page. */
const BUDGET = { ms: 5_000, pages: 1_000 } as const;

export class DeletedQueueCounter {
  readonly #deps: BacklogCounterDeps;
  readonly #tallies: readonly QueueTally[];
  readonly #byFilter = new TopicTrie<QueueTally[]>();
  readonly #unfiltered: QueueTally[] = [];
  /** By shard, the end of the longest range at each start offset. */
  readonly #ranges: Map<number, number>[];
  /** By shard, the parts of those ranges that could not be read. */
  readonly #unread: OffsetRange[][];
  readonly #slice: SharedTimeSlice;
  #undispatchedFrom: readonly number[] | undefined;
  #deadlineMs: number;
  #pagesLeft: number;

  /** `tallies` are in the order of their deletion. */
  constructor(deps: BacklogCounterDeps, tallies: readonly QueueTally[]) {
    this.#deps = deps;
    this.#tallies = tallies;
    this.#slice = new SharedTimeSlice(deps.clock);
    this.#ranges = deps.ids.map(() => new Map());
    this.#unread = deps.ids.map(() => []);
    this.#deadlineMs = deps.clock.now() + BUDGET.ms;
    this.#pagesLeft = BUDGET.pages + tallies.length;
  }

  stopReading(): void {
    this.#deadlineMs = Number.NEGATIVE_INFINITY;
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { clock } = this.#deps;
    await forEachTimeSliced(clock, this.#tallies, (tally) => this.#register(tally));
    await Promise.all(this.#undispatchedFrom?.map((offset, shard) => this.#addLogTail({ shard, offset })) ?? []);
    for (const shard of this.#ranges.keys()) await this.#readShard(shard);
    await forEachTimeSliced(clock, this.#tallies, (tally) => this.#estimate(tally));
  }

  #register(tally: QueueTally): void {
    const { filters, stored, undispatched } = tally.backlog;
    if (filters === undefined) this.#unfiltered.push(tally);
    for (const filter of filters ?? [])
      if (this.#byFilter.get(filter)?.push(tally) === undefined) this.#byFilter.set(filter, [tally]);
    for (const { shard, ranges } of stored) for (const range of ranges) this.#addRange(shard, range);
    this.#undispatchedFrom ??= undispatched?.from;
  }

  #addRange(shard: number, { from, to }: OffsetRange): void {
    const ranges = at(this.#ranges, shard);
    if (to > (ranges.get(from) ?? from)) ranges.set(from, to);
  }

  async #addLogTail({ shard, offset: from }: StoredAt): Promise<void> {
    const { storage, ids } = this.#deps;
    const found = await this.#inTime(() => storage.describeShard(at(ids, shard)));
    this.#addRange(shard, { from, to: found?.end ?? from });
  }

  async #readShard(shard: number): Promise<void> {
    const { clock } = this.#deps;
    const [ranges, unread] = [at(this.#ranges, shard), at(this.#unread, shard)];
    let offset = 0;
    for (const from of Float64Array.from(ranges.keys()).sort())
      for (offset = Math.max(offset, from); offset < (ranges.get(from) ?? 0); ) {
        const read = () => inspectRecords(this.#deps, { shard, offset }, READ_RECORDS_MAX);
        const page = this.#pagesLeft-- > 0 ? await this.#inTime(read) : undefined;
        if (page === undefined || page.next <= offset) {
          unread.push({ from: offset, to: Number.POSITIVE_INFINITY });
          return;
        }
        if (page.isDeleted) unread.push({ from: offset, to: page.next });
        offset = page.next;
        for (const { message, offset: current } of page.records) {
          if (clock.now() >= this.#deadlineMs) {
            offset = current;
            break;
          }
          if (message !== undefined) await this.#match(message, { shard, offset: current });
        }
        await nextTurn(clock); // a count must not delay clients
      }
  }

  #match(message: OutgoingMessage, position: StoredAt): Promise<void> {
    const { shard, offset } = position;
    const lists = [this.#unfiltered];
    this.#byFilter.collect(message.topicName, lists);
    const field = message.isExpiredAt(expiryNow(this.#deps.clock, message)) ? 'expired' : 'messages';
    return this.#slice.visit(distinct(lists), (tally) => {
      const { stored, undispatched } = tally.backlog;
      if (offset < (tally.recordedTo[shard] ?? 0)) return;
      for (const part of stored)
        if (part.shard === shard && containsOffset(part.ranges, offset) && part.includes(message, position))
          tally[field]++;
      if (undispatched && offset >= (undispatched.from[shard] ?? 0) && undispatched.includes(message, position))
        tally[field]++;
    });
  }

  #estimate(tally: QueueTally): void {
    for (const { shard, ranges } of tally.backlog.stored)
      for (const { from, to } of at(this.#unread, shard)) {
        const window = { from: Math.max(from, tally.recordedTo[shard] ?? 0), to };
        const messages = countOffsets(ranges, window, this.#deps.counter.gapsOf(shard));
        tally.messages += messages;
        tally.isExact &&= messages === 0;
      }
  }

  /** Returns undefined if the time is up or storage fails. */
  async #inTime<Result>(request: () => Promise<Result>): Promise<Result | undefined> {
    const { clock } = this.#deps;
    const leftMs = this.#deadlineMs - clock.now();
    if (leftMs <= 0) return undefined;
    const response = request().catch(() => undefined);
    return (await waitAtMost(clock, leftMs, response)) === 'done' ? await response : undefined;
  }
}

/** Lazy, because one message may be queued for a whole fleet. */
function* distinct<Item>(lists: readonly (readonly Item[])[]): Generator<Item> {
  const seen = new Set<Item>();
  for (const list of lists)
    for (const item of list) {
      if (!seen.has(item)) yield item;
      seen.add(item);
    }
}
