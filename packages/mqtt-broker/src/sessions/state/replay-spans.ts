// The messages that a bridge's plain subscriptions leave to its replays, so that each message has one source.
//
// A span outlives its replay until the session's cursor has passed it. Otherwise the plain subscriptions would deliver
// again what the replay has delivered. A release that ignores the spans repeats messages, but skips none. Pure.

import { topicMatches } from '../../protocol/topic-filter.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { list, object, text, wholeNumber } from './json-field-validators.js';

export interface ReplaySpan {
  readonly filter: string;
  readonly shard: number;
  readonly since: number;
  /** Undefined while the span is open, which means that the replay gets new messages. */
  readonly until?: number | undefined;
}

export function isInSpan(spans: readonly ReplaySpan[], topicName: string, { shard, offset }: StoredAt): boolean {
  for (const { filter, shard: own, since, until = Number.POSITIVE_INFINITY } of spans)
    if (own === shard && since <= offset && offset < until && topicMatches(filter, topicName)) return true;
  return false;
}

/** Decides for a new message whose position is unknown. */
export const isInOpenSpan = (spans: readonly ReplaySpan[], topicName: string): boolean =>
  spans.some(({ filter, until }) => until === undefined && topicMatches(filter, topicName));

export function decodeReplaySpans(written: unknown): ReplaySpan[] {
  return list(written, 'spans').map((span) => {
    const { filter, shard, since, until } = object(span, 'a span');
    return {
      filter: text(filter, 'filter'),
      shard: wholeNumber(shard, 'shard'),
      since: wholeNumber(since, 'since'),
      ...(until !== undefined && { until: wholeNumber(until, 'until') }),
    };
  });
}
