// A bridge queues the messages of excluded topics too, and skips them when it reads them. Skipping is a deletion only if
// the routes at the time of the publish would have forwarded the message. Pure.

import type { QueueRecord } from '../contract/queue-metadata-records.js';
import { TopicRoutes } from '../contract/topic-routes.js';

const CHANGES_MAX = 8;

export type WasRouted = (topicName: string, publishedAtMs: number) => boolean;

/** Returns the history for a record with the routes `out`. */
export function replacedRoutes(
  before: QueueRecord | undefined,
  out: readonly string[],
  nowMs: number,
): QueueRecord['replaced'] {
  if (before === undefined || before.out.join('\n') === out.join('\n')) return before?.replaced;
  if (![before.out, out].some((lines) => TopicRoutes.of(lines).hasExclusions)) return before.replaced;
  return [...(before.replaced ?? []), { out: before.out, untilMs: nowMs }].slice(-CHANGES_MAX);
}

/** Returns undefined without a history. */
export function wasRoutedBy(replaced: QueueRecord['replaced']): WasRouted | undefined {
  if (replaced === undefined) return undefined;
  const history = replaced.map(({ out, untilMs }) => ({ routes: TopicRoutes.of(out), untilMs }));
  return (topicName, publishedAtMs) =>
    history.find(({ untilMs }) => publishedAtMs <= untilMs)?.routes.find(topicName) !== undefined;
}
