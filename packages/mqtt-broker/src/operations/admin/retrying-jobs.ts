// Lists the jobs of a declared queue that have failed and wait for their next attempt. It reads no storage.

import type { Clock } from '@robustmq/stdx/clock';
import { topicMatches } from '../../protocol/topic-filter.js';
import type { GroupQueue } from '../../share-groups/dispatch/group-queue.js';

interface RetryingJob {
  readonly id: string;
  /** The topic and the reason are undefined if the record of the last failure lacks them. */
  readonly topicName: string | undefined;
  readonly reason: string | undefined;
  /** The number of the next attempt, as its worker will see it. */
  readonly attempt: number;
  /** In Unix milliseconds. */
  readonly dueAtMs: number;
}

export interface RetryingQuery {
  readonly topicFilter?: string | undefined;
  /** The `next` of the previous page. */
  readonly from?: number | undefined;
  readonly limit: number;
}

export interface RetryingPage {
  /** Oldest first. Unlike the due times, this order does not change between two pages. */
  readonly items: readonly RetryingJob[];
  readonly total: number;
  readonly next?: number | undefined;
}

export function listRetrying(
  queue: GroupQueue,
  { topicFilter, from = 0, limit }: RetryingQuery,
  clock: Clock,
): RetryingPage {
  const { history } = queue;
  const matching = queue
    .retries()
    .filter(
      (item) => topicFilter === undefined || topicMatches(topicFilter, history.find(item)?.origin?.topicName ?? ''),
    );
  const rest = matching.filter(({ sequence }) => sequence >= from).sort((a, b) => a.sequence - b.sequence);
  const items = rest.slice(0, limit).map((item): RetryingJob => {
    const { origin, status } = history.find(item) ?? {};
    return {
      id: history.idOf(item),
      topicName: origin?.topicName,
      reason: status?.state === 'waiting' ? status.reason : undefined,
      attempt: item.history.failures + 1,
      dueAtMs: Math.round(clock.wallTime() + (Number.isFinite(item.dueMs) ? item.dueMs - clock.now() : 0)),
    };
  });
  return { items, total: matching.length, next: rest[limit]?.sequence };
}
