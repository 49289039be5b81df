// Sums up and words the result of an erasure. Pure.

import type { ErasurePart, ErasurePlan } from '@robustmq/mqtt-broker/internal';
import { plural } from '@robustmq/stdx/internal/wording';
import { toTimestamp } from '../api-schemas/common-fields.js';
import type { Erasure } from '../api-schemas/index.js';

type Place = Erasure['places'][number];
type DelayedNode = NonNullable<Erasure['delayedNodes']>[number];

const COUNTED_AS: Readonly<Record<Place['kind'], string>> = {
  stream: 'streamMessages',
  log: 'sharedLogMessages',
  retained: 'retainedMessages',
  delayed: 'delayedMessages',
  deadLetters: 'deadLetters',
  groupBacklogs: 'queuedMessages',
};

const DELAYS: Readonly<Record<DelayedNode['reason'], readonly [problem: string, end: string]>> = {
  down: ['is down', 'it starts'],
  diskFull: ['has a full disk', 'the disk has space'],
  diskFailed: ['has a failed disk', 'it starts with that disk repaired; wipe a disk that you replace'],
};

export function describeSelection({ topicFilter, afterMs, beforeMs }: ErasurePlan): string {
  const from = afterMs === undefined ? '' : `at or after ${toTimestamp(afterMs)} and `;
  return `${topicFilter} accepted ${from}before ${toTimestamp(beforeMs)}`;
}

/** Adds up the shards of each stream, and of each other kind. */
export function placesOf({ places }: ErasurePart['report']): Place[] {
  const sums = new Map<string, Place>();
  for (const { kind, name, messages, rewrittenBytes } of places) {
    const stream = kind === 'stream' ? name : undefined;
    const key = `${kind} ${stream}`;
    const sum = sums.get(key) ?? { kind, stream, messageCount: 0, rewrittenBytes: 0 };
    sum.messageCount += messages;
    sum.rewrittenBytes += rewrittenBytes;
    sums.set(key, sum);
  }
  return [...sums.values()];
}

export const totalOf = (places: readonly Place[]): number =>
  places.reduce((sum, { messageCount }) => sum + messageCount, 0);

export function countsOf(places: readonly Place[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { kind, messageCount } of places)
    counts[COUNTED_AS[kind]] = messageCount + (counts[COUNTED_AS[kind]] ?? 0);
  return counts;
}

export function warningsOf({ keptBirths: { count, topics }, dueMessages }: ErasurePart['report']): string[] {
  const births = plural(count, 'Sparkplug birth or certificate is', 'Sparkplug births and certificates are');
  const kept = `${births} kept for data that is not erased, on these topics (at most 100): ${topics.join(', ')}`;
  const delayed = plural(dueMessages, 'matching delayed message has', 'matching delayed messages have');
  const due = `${delayed} become due after the selected time, and can still be delivered. To erase the published copies, run the command again without --before. That also erases newer messages.`;
  return [...(count > 0 ? [kept] : []), ...(dueMessages > 0 ? [due] : [])];
}

export function describeDelay({ nodeId, reason }: DelayedNode): string {
  const [problem, end] = DELAYS[reason];
  return `Node ${nodeId} ${problem}, and keeps the payloads in its files. Its 20 minutes begin when ${end}.`;
}
