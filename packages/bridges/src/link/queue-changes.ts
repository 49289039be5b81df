// Brings the subscriptions of a bridge's session in line with its configuration, without discarding a message.
//
//   - A subscription that is not wanted any more is retired: it queues nothing new, and ends when it is drained.
//   - Its successor begins before it is retired, so no message falls between the two.
//   - Each step is durable and can be repeated: after a crash in between, messages may come twice, and none is lost.

import type { BridgeSubscription } from '@robustmq/mqtt-broker/client';
import type { QueuedFilter } from '../contract/queue-records.js';
import type { ClientConnection } from './client-connection.js';
import { ASKED_FOR, replayFrom, subscribeHere } from './own-session.js';

export interface QueueChanges {
  readonly added: readonly QueuedFilter[];
  /** Replays of an earlier version, which would not stay with their stream. */
  readonly unpinned: readonly BridgeSubscription[];
  readonly retired: readonly BridgeSubscription[];
  readonly drained: readonly BridgeSubscription[];
}

/** The subscription that queues new messages for the filter. */
export const activeFor = (all: readonly BridgeSubscription[], { filter, shard }: QueuedFilter) =>
  all.find((one) => one.state === 'active' && one.filter === filter && one.replay?.shard === shard);

/** Undefined where the session has what is wanted, and nothing else but backlogs. */
export function changesOf(
  all: readonly BridgeSubscription[],
  wanted: readonly QueuedFilter[],
): QueueChanges | undefined {
  const current = wanted.flatMap((one) => activeFor(all, one) ?? []);
  const added = wanted.filter((one) => activeFor(all, one) === undefined);
  const others = all.filter((one) => !current.includes(one) && !one.filter.startsWith(ASKED_FOR));
  const changes = {
    added,
    unpinned: current.filter(({ replay }) => replay?.isPinned === false),
    retired: others.filter(({ state }) => state === 'active'),
    drained: others.filter(({ state }) => state === 'drained'),
  };
  return Object.values(changes).some(({ length }) => length > 0) ? changes : undefined;
}

interface ChangeDeps {
  readonly link: ClientConnection;
  readonly look: () => Promise<readonly BridgeSubscription[]>;
  readonly isIdentified: boolean;
}

/** What it retires without a backlog is left for the next call to end. Errors: UNREACHED, StorageError. */
export async function applyChanges(
  { added, unpinned, retired, drained }: QueueChanges,
  deps: ChangeDeps,
): Promise<void> {
  const { link, look, isIdentified } = deps;
  if (drained.length > 0) await link.unsubscribe(drained.map(({ topicFilter }) => topicFilter));
  for (const { topicFilter } of unpinned) await subscribeHere(link, { topicFilter, isIdentified });
  // plain ones first: a backlog ends where a new replay begins, and they have to cover what follows it
  const plain = added.filter(({ shard }) => shard === undefined);
  for (const { filter } of plain) await subscribeHere(link, { topicFilter: filter, isIdentified });
  const left = new Set(retired);
  const replays = added.filter(({ shard }) => shard !== undefined);
  for (const { filter } of replays) {
    const topicFilter = replayFrom('latest', filter);
    const inOtherStream = retired.find((one) => one.topicFilter === topicFilter);
    if (inOtherStream !== undefined && left.delete(inOtherStream)) await retire(link, inOtherStream, []);
    await subscribeHere(link, { topicFilter, isIdentified });
  }
  const now = await look();
  const successors = replays.flatMap((one) => activeFor(now, one) ?? []);
  for (const { topicFilter } of left) {
    const subscription = now.find((one) => one.topicFilter === topicFilter);
    if (subscription !== undefined) await retire(link, subscription, successors);
  }
}

async function retire(
  link: ClientConnection,
  { topicFilter, filter, replay }: BridgeSubscription,
  successors: readonly BridgeSubscription[],
): Promise<void> {
  if (replay === undefined) return await subscribeHere(link, { topicFilter, qos: 0, isIdentified: true });
  const { shard, cursor, end } = replay;
  const starts = successors.flatMap((one) => (one.replay?.shard === shard ? one.replay.cursor : []));
  const until = starts.length === 0 ? end : Math.max(...starts);
  if (cursor < until)
    await subscribeHere(link, {
      topicFilter: replayFrom(`range-${shard}-${cursor}-${until}`, filter),
      isIdentified: true,
    });
  await link.unsubscribe([topicFilter]);
}
