// Retained messages for people: to look at, and to remove many at one time.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import type { SharedPortions } from '@robustmq/stdx/portioned-loop';
import { StoredMessage } from '../log/stored-message.js';
import type { RetainedStore } from '../retained/retained-store.js';

export interface RetainedQuery {
  readonly filter: string;
  /** The topic behind which the list begins: it is sorted by topic. */
  readonly after?: string | undefined;
  readonly limit: number;
}

export interface RetainedReport {
  /** How many messages match. */
  readonly total: number;
  readonly messages: readonly StoredMessage[];
}

/** Removed, and visited, before the next ones are looked for. */
const REMOVED_TOGETHER = 1_000;
const VISITED_TOGETHER = 2_048;

export interface RetainedReportsDeps {
  readonly clock: Clock;
  readonly retained: RetainedStore;
  readonly portions: SharedPortions;
}

export class RetainedReports {
  readonly #deps: RetainedReportsDeps;

  constructor(deps: RetainedReportsDeps) {
    this.#deps = deps;
  }

  async list({ filter, after, limit }: RetainedQuery): Promise<RetainedReport> {
    const { clock, retained, portions } = this.#deps;
    const nowMs = clock.wallTime();
    const isWanted = (bytes: Buffer) => retained.expiryOf(new StoredMessage(bytes)) > nowMs;
    const messages = await retained.first({ filter, after, limit, isWanted }, portions);
    return { total: await retained.count(filter), messages: messages.map((bytes) => new StoredMessage(bytes)) };
  }

  /**
   * Removes as many as match, and `max` at most, because others may come meanwhile. Subscribers are not told. Errors:
   * StorageError.
   */
  async remove(filter: string, max: number): Promise<number> {
    const { clock, retained } = this.#deps;
    const match = retained.match(filter);
    for (let removed = 0; ; ) {
      const { values, state } = match.next({ valuesMax: REMOVED_TOGETHER, visitsMax: VISITED_TOGETHER });
      const topics = values.slice(0, max - removed).map((bytes) => new StoredMessage(bytes).topicName);
      await Promise.all(
        topics.map((topicName) => {
          const message = { topicName, qos: 1 } as const;
          return retained.removeOlder({ ...message, publishedAtMs: retained.timeOfNext(message) });
        }),
      );
      removed += topics.length;
      assert(removed <= max, 'no more is removed than was asked for');
      if (state === 'done' || removed === max) return removed;
      await nextTurn(clock);
    }
  }
}
