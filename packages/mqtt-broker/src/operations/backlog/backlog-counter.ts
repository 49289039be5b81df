// Counts the messages of many backlogs in one pass over the log, because the queues of a fleet share their offset ranges.
// What is deleted, or cannot be read within the budget, is counted whole, which gives an upper bound.

import { at } from '@robustmq/stdx/at';
import { nextTurn, pause, waitAtMost } from '@robustmq/stdx/pause';
import { forEachTimeSliced, SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import { isErased } from '../../protocol/message.js';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import { TopicTrie } from '../../sessions/routing/topic-trie.js';
import { inspectRecords, type LogInspectionDeps, READ_RECORDS_MAX } from '../../storage/log/message-inspection.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { containsOffset, type OffsetRange } from '../../storage/log/offset-ranges.js';
import type { RecordCounter } from '../../storage/log/record-counter.js';
import type { BacklogPortion, Owed } from './backlog.js';
import { offsetsIn, portionsBetween } from './backlog-portions.js';

export interface MessageCount {
  readonly messages: number;
  /** False if `messages` is an upper bound or an estimate. */
  readonly isExact: boolean;
}

export interface BacklogCount {
  messages: number;
  /** The expired messages that were read. They are not part of `messages`. */
  expired: number;
  /** The part of `messages` in each shard. Sparse. */
  readonly byShard: number[];
  isExact: boolean;
}

export interface BacklogCounterDeps extends LogInspectionDeps {
  readonly counter: RecordCounter;
}

/** With `laterFrom`, the `later` messages from these offsets to the log ends count too, as far as they can be read. */
export type Countable = Owed & { readonly laterFrom?: readonly number[] | undefined };

interface Part {
  readonly portion: BacklogPortion;
  readonly count: BacklogCount;
  readonly isLater: boolean;
  /** The last offset that it was tested for. Several of its filters may match one message. */
  tested?: number;
}

/** Each backlog adds one more page. */
const PAGES_MAX = 1_000;
/** Few portions have more filters, and indexing them again for each shard would cost more than testing every message. */
const INDEXED_FILTERS_MAX = 1_000;

const RETRY_MS = 250;

export class BacklogCounter {
  readonly #deps: BacklogCounterDeps;
  readonly #slice: SharedTimeSlice;
  #deadlineMs: number;
  #pagesLeft = PAGES_MAX;

  /** All counts of one instance share its time budget. */
  constructor(deps: BacklogCounterDeps, budgetMs: number) {
    this.#deps = deps;
    this.#slice = new SharedTimeSlice(deps.clock);
    this.#deadlineMs = deps.clock.now() + budgetMs;
  }

  stopReading(): void {
    this.#deadlineMs = Number.NEGATIVE_INFINITY;
  }

  /** Returns the counts in input order. Never rejects. */
  async count(backlogs: readonly Countable[]): Promise<BacklogCount[]> {
    const { clock, counter, ids } = this.#deps;
    const read = backlogs.some(({ laterFrom }) => laterFrom) ? await Promise.all(ids.map((id) => this.#endOf(id))) : [];
    const ends = read.map((end) => end ?? 0);
    const counts: BacklogCount[] = [];
    const byShard = ids.map((): Part[] => []);
    await forEachTimeSliced(clock, backlogs, ({ portions, unlogged, later, laterFrom = [] }) => {
      const count = {
        messages: unlogged.length,
        expired: 0,
        byShard: [],
        isExact: !later || !read.includes(undefined),
      };
      counts.push(count);
      for (const [index, portion] of [...portions, ...(later ? portionsBetween(laterFrom, ends, later) : [])].entries())
        if (portion.includes === undefined) add(count, portion, offsetsIn([portion], counter));
        else at(byShard, portion.shard).push({ portion, count, isLater: index >= portions.length });
    });
    this.#pagesLeft += backlogs.length;
    for (const [shard, parts] of byShard.entries())
      for (const unread of await this.#read(shard, parts))
        await forEachTimeSliced(clock, parts, ({ portion, count, isLater }) => {
          const offsets = isLater ? 0 : offsetsIn([portion], counter, unread);
          add(count, portion, offsets);
          count.isExact &&= offsets === 0;
        });
    return counts;
  }

  /** Peers store messages while this broker cannot reach storage, and only the log end bounds their number. */
  async #endOf(id: string): Promise<number | undefined> {
    const { clock, storage } = this.#deps;
    for (; ; await pause(clock, RETRY_MS)) {
      const shard = await this.#inTime(() => storage.describeShard(id));
      if (shard !== undefined || clock.now() + RETRY_MS >= this.#deadlineMs) return shard?.end;
    }
  }

  /** Returns the ranges that could not be read. */
  async #read(shard: number, parts: readonly Part[]): Promise<OffsetRange[]> {
    const { clock } = this.#deps;
    const byFilter = new TopicTrie<Part[]>();
    const unfiltered = [] as Part[];
    const endByStart = new Map<number, number>();
    await forEachTimeSliced(clock, parts, (part) => {
      const { filters, ranges } = part.portion;
      if (filters === undefined || filters.length > INDEXED_FILTERS_MAX) unfiltered.push(part);
      else
        for (const filter of filters) if (byFilter.get(filter)?.push(part) === undefined) byFilter.set(filter, [part]);
      for (const { from, to } of ranges) endByStart.set(from, Math.max(to, endByStart.get(from) ?? 0));
    });
    const unread: OffsetRange[] = [];
    const stopAt = (from: number) => [...unread, { from, to: Number.POSITIVE_INFINITY }];
    let next = 0;
    for (const from of Float64Array.from(endByStart.keys()).sort())
      for (next = Math.max(next, from); next < (endByStart.get(from) ?? 0); ) {
        const read = () => inspectRecords(this.#deps, { shard, offset: next }, READ_RECORDS_MAX);
        const page = this.#pagesLeft-- > 0 ? await this.#inTime(read) : undefined;
        if (page === undefined || page.next <= next) return stopAt(next);
        if (page.isDeleted) unread.push({ from: next, to: page.next });
        next = page.next;
        for (const { message, offset } of page.records) {
          if (message === undefined || isErased(message)) continue;
          const lists = unfiltered.length > 0 ? [unfiltered] : [];
          byFilter.collect(message.topicName, lists);
          if (clock.now() >= this.#deadlineMs) return stopAt(offset);
          for (const list of lists) await this.#match(message, { shard, offset }, list);
        }
        await nextTurn(clock); // a count must not delay clients
      }
    return unread;
  }

  #match(message: OutgoingMessage, position: StoredAt, parts: readonly Part[]): Promise<void> {
    const isExpired = message.isExpiredAt(expiryNow(this.#deps.clock, message));
    return this.#slice.visit(parts, (part) => {
      const { portion, count, tested } = part;
      part.tested = position.offset;
      if (tested === position.offset) return;
      if (!containsOffset(portion.ranges, position.offset) || !portion.includes?.(message, position)) return;
      if (isExpired) count.expired++;
      else add(count, portion, 1);
    });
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

function add(count: BacklogCount, { shard }: BacklogPortion, messages: number): void {
  count.messages += messages;
  count.byShard[shard] = messages + (count.byShard[shard] ?? 0);
}

export const totalOf = (counts: readonly MessageCount[]): MessageCount => ({
  messages: counts.reduce((sum, { messages }) => sum + messages, 0),
  isExact: counts.every(({ isExact }) => isExact),
});
