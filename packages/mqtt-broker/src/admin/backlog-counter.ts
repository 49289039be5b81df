// Counts the messages of queues. A queue's offset ranges also contain the messages of other subscribers, so an exact
// count reads the log. What cannot be read in time is counted whole, which gives an upper bound.

import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { LRUCache } from 'lru-cache';
import type { StoredAt } from '../log/message-position.js';
import type { OffsetRange } from '../log/offset-ranges.js';
import type { RecordCounter } from '../log/record-counter.js';
import { expiryNow, type OutgoingMessage } from '../protocol/outgoing-message.js';
import { inspectRecords, type LogInspectionDeps, READ_RECORDS_MAX, type RecordPage } from './message-inspection.js';

/** A part of a queue in one shard. */
export interface StoredBacklog {
  readonly shard: number;
  /** In ascending order. */
  readonly ranges: readonly OffsetRange[];
  readonly includes: (message: OutgoingMessage, at: StoredAt) => boolean;
}

/** The undelivered messages of a queue at one moment. It stays valid after the queue is deleted. */
export interface BacklogSnapshot {
  readonly inMemory: number;
  readonly stored: readonly StoredBacklog[];
}

export interface MessageCount {
  readonly messages: number;
  /** False if `messages` is an upper bound or an estimate. */
  readonly isExact: boolean;
}

export interface BacklogCount extends MessageCount {
  /** The stored messages by shard. The rest of `messages` is in memory. */
  readonly byShard: ReadonlyMap<number, number>;
  /** The expired messages that were read. They are not part of `messages`. */
  readonly expired: number;
}

export interface BacklogCounterDeps extends LogInspectionDeps {
  readonly counter: RecordCounter;
}

/** The queues of a fleet often consist of the same records. */
const CACHED_PAGES_MAX = 32;

export const isEmptyBacklog = ({ inMemory, stored }: BacklogSnapshot): boolean =>
  inMemory === 0 && stored.every(({ ranges }) => ranges.length === 0);

/** All counts of one instance share its time budget. */
export class BacklogCounter {
  readonly #deps: BacklogCounterDeps;
  readonly #pages = new LRUCache<string, RecordPage>({ max: CACHED_PAGES_MAX });
  #deadlineMs: number;

  constructor(deps: BacklogCounterDeps, budgetMs: number) {
    this.#deps = deps;
    this.#deadlineMs = deps.clock.now() + budgetMs;
  }

  /** Ends the time budget. */
  stopReading(): void {
    this.#deadlineMs = Number.NEGATIVE_INFINITY;
  }

  /** Never rejects. */
  async count({ inMemory, stored }: BacklogSnapshot): Promise<BacklogCount> {
    const total = { messages: inMemory, expired: 0, isExact: true, byShard: new Map<number, number>() };
    for (const part of stored) {
      const { messages, expired, isExact } = await this.#countStored(part);
      total.expired += expired;
      total.messages += messages;
      total.isExact &&= isExact;
      if (messages > 0) total.byShard.set(part.shard, messages + (total.byShard.get(part.shard) ?? 0));
    }
    return total;
  }

  async #countStored({ shard, ranges, includes }: StoredBacklog): Promise<Omit<BacklogCount, 'byShard'>> {
    const { clock, counter } = this.#deps;
    const total = { messages: 0, expired: 0, isExact: true };
    let page: RecordPage | undefined;
    for (const range of ranges) {
      let { from } = range;
      while (from < range.to) {
        if (page === undefined || page.next <= from) page = await this.#read({ shard, offset: from });
        if (page === undefined) break;
        for (const { offset, message } of page.records)
          if (offset >= from && offset < range.to && message !== undefined && includes(message, { shard, offset }))
            total[message.isExpiredAt(expiryNow(clock, message)) ? 'expired' : 'messages']++;
        from = page.next;
      }
      if (from >= range.to) continue;
      total.messages += counter.count(shard, from, range.to);
      total.isExact = false;
    }
    return total;
  }

  /** Returns undefined if the time is up or storage fails. */
  async #read(from: StoredAt): Promise<RecordPage | undefined> {
    const { clock } = this.#deps;
    const leftMs = this.#deadlineMs - clock.now();
    if (leftMs <= 0) return undefined;
    const key = `${from.shard}:${from.offset}`;
    if (!this.#pages.has(key)) {
      const reading = inspectRecords(this.#deps, from, READ_RECORDS_MAX).then(
        (page) => page.next > from.offset && this.#pages.set(key, page),
        () => this.stopReading(),
      );
      await waitAtMost(clock, leftMs, reading);
    }
    await nextTurn(clock); // a count must not delay clients
    return this.#pages.get(key);
  }
}
