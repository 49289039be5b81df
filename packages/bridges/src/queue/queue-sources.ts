// The sources of a queue: the filters to which its session subscribes for the configured routes.
//
//   - A filter within one stream is a replay of that stream.
//   - Any other filter is a plain subscription. Its part in each stream that it overlaps is a replay too, and the plain
//     subscription leaves those messages to it (mqtt-broker/src/sessions/state/replay-spans.ts).

import { covers, overlaps } from '@robustmq/mqtt-broker/client/internal';
import type { QueuedFilter } from '../contract/queue-metadata-records.js';
import { TopicRoutes } from '../contract/topic-routes.js';
import type { LocalBroker } from './local-session.js';

export const isReplay = ({ shard }: QueuedFilter): boolean => shard !== undefined;

export function sourcesOf(out: readonly string[], broker: LocalBroker): QueuedFilter[] {
  const { bridges } = broker.admin;
  const whole = TopicRoutes.of(out).filters.map((filter) => ({ filter, shard: bridges.shardOf(filter) }));
  const plain = whole.filter((one) => !isReplay(one));
  const byStream = new Map<number, readonly string[]>();
  for (const { filter, shard } of plain.flatMap((one) => bridges.partsOf(one.filter))) {
    const others = byStream.get(shard) ?? [];
    if ([...others, ...whole.filter(isReplay).map((one) => one.filter)].some((one) => covers(one, filter))) continue;
    byStream.set(shard, [...others.filter((one) => !covers(filter, one)), filter]);
  }
  return [...whole, ...[...byStream].flatMap(([shard, filters]) => filters.map((filter) => ({ filter, shard })))];
}

/** Whether the plain subscriptions among the sources must leave messages to the replays. */
export function isSplit(sources: readonly QueuedFilter[]): boolean {
  const replays = sources.filter(isReplay);
  const isShared = (one: QueuedFilter) => !isReplay(one) && replays.some(({ filter }) => overlaps(filter, one.filter));
  return sources.some(isShared);
}
