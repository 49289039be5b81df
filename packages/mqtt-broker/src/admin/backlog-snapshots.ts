// Locates the undelivered messages of sessions and share groups, for BacklogCounter.

import type { HeldMessage } from '../delivery/delivery-interfaces.js';
import type { StoredAt } from '../log/message-position.js';
import { groupByShard, type RangesByShard } from '../log/offset-ranges.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { Subscription } from '../routing/subscription.js';
import { TopicTrie } from '../routing/topic-trie.js';
import { rangeAt } from '../session/imported-queue.js';
import { type ActiveSubscription, grantAt, type Session } from '../session/session.js';
import type { SessionIndex } from '../session/subscription-index-types.js';
import type { ShareBacklog } from '../shared-subscriptions/share-backlog.js';
import type { BacklogSnapshot, StoredBacklog } from './backlog-counter.js';
import { type QueueQueriesDeps, replaySections } from './queue-queries.js';

export interface BacklogSnapshotDeps extends QueueQueriesDeps {
  readonly index: SessionIndex;
}

type Includes = StoredBacklog['includes'];

/** A trie for fewer filters would cost too much memory when a fleet's sessions end together. */
const SCANNED_FILTERS_MAX = 8;

/** Builds its sets on first use, because a queue can have 250,000 waiting retries, and most snapshots are never read. */
function isAmong(positions: readonly StoredAt[]): (at: StoredAt) => boolean {
  const byShard: Set<number>[] = [];
  return ({ shard, offset }) => {
    byShard[shard] ??= new Set(positions.filter((one) => one.shard === shard).map((one) => one.offset));
    return byShard[shard].has(offset);
  };
}

const inRanges = (byShard: RangesByShard, includes: Includes): StoredBacklog[] =>
  Array.from(byShard, ([shard, ranges]) => ({ shard, ranges: [...ranges.values()], includes }));

function atPositions(positions: readonly StoredAt[]): StoredBacklog[] {
  const isListed = isAmong(positions);
  return inRanges(groupByShard(positions.map((at) => ({ ...at, to: at.offset + 1 }))), (_, at) => isListed(at));
}

export const narrowed = (parts: readonly StoredBacklog[], also: Includes): StoredBacklog[] =>
  parts.map((part) => ({ ...part, includes: (message, at) => part.includes(message, at) && also(message, at) }));

/** Keeps the stored messages below an offset of each given shard. */
export function below({ stored }: BacklogSnapshot, ends: readonly StoredAt[]): BacklogSnapshot {
  const clip = (part: StoredBacklog): StoredBacklog => {
    const end = ends.find(({ shard }) => shard === part.shard)?.offset ?? 0;
    return {
      ...part,
      ranges: part.ranges.flatMap(({ from, to }) => (from < end ? { from, to: Math.min(to, end) } : [])),
    };
  };
  return { inMemory: 0, stored: stored.map(clip) };
}

/** The messages that no member has acknowledged. Only the group coordinator has them. */
export function groupBacklog(backlog: ShareBacklog): BacklogSnapshot {
  const contents = backlog.contents();
  return {
    inMemory: contents.inMemory,
    stored: [...atPositions(contents.assigned), ...unreadGroupBacklog(backlog, contents)],
  };
}

/** The messages that a group has yet to read from the log. */
export function unreadGroupBacklog(backlog: ShareBacklog, { unread, assigned } = backlog.contents()): StoredBacklog[] {
  const isAssigned = isAmong(assigned);
  return inRanges(unread, (message, at) => backlog.isQueued(message, at) && !isAssigned(at));
}

/** What a queue loses when it is deleted, or when it changes to `keptFilter`. */
export function purgedBacklog(backlog: ShareBacklog, keptFilter: string | undefined): BacklogSnapshot {
  const isLost = ({ topicName }: OutgoingMessage) => keptFilter === undefined || !topicMatches(keptFilter, topicName);
  // Dead letters that are being resent remain dead letters.
  return {
    inMemory: backlog.unloggedMessages().filter(isLost).length,
    stored: narrowed(groupBacklog(backlog).stored, isLost),
  };
}

/** What is lost with a session. A clean session keeps no copy of the messages that it has sent. */
export function sessionBacklog(session: Session, deps: BacklogSnapshotDeps): BacklogSnapshot {
  const { inflight, inMemory } = session.delivery.contents();
  const replayed = replayBacklog(session, [...session.subscriptions.values()], deps);
  return {
    inMemory: inMemory.length + inflight.filter(({ at, returnsToGroup }) => !at && !returnsToGroup).length,
    stored: [...inflightBacklog(inflight), ...unreadBacklog(session, deps), ...replayed],
  };
}

export const inflightBacklog = (inflight: readonly HeldMessage[]): StoredBacklog[] =>
  atPositions(inflight.flatMap(({ at, returnsToGroup }) => (at && !returnsToGroup ? at : [])));

/** The unsent messages of those subscriptions that are replays. */
export function replayBacklog(
  session: Session,
  subscriptions: readonly ActiveSubscription[],
  deps: BacklogSnapshotDeps,
): StoredBacklog[] {
  return subscriptions
    .flatMap(({ record }) => deps.replays.of(session, record.topicFilter) ?? [])
    .flatMap((replay, index) => replaySections(replay, index, deps))
    .map(({ shard, ranges, grantFor }) => ({
      shard,
      ranges: [...ranges.values()],
      includes: (message, at) => grantFor(message, at) !== undefined,
    }));
}

/** The unsent messages of a persistent session's ordinary subscriptions. */
export function unreadBacklog(session: Session, deps: BacklogSnapshotDeps, selected?: Includes): StoredBacklog[] {
  const { inflight, unread } = session.delivery.contents();
  if (unread.size === 0) return [];
  const sent = [
    ...inflight.filter(({ returnsToGroup }) => !returnsToGroup),
    ...(session.durable?.qos2Snapshot() ?? []),
  ];
  const isSent = isAmong(sent.flatMap(({ at }) => at ?? []));
  const isQueued = selected ?? queuedWithout([], session, deps);
  return inRanges(unread, (message, at) => !isSent(at) && isQueued(message, at));
}

/**
 * Returns whether a stored message is queued for a session that lacks the `ended` subscriptions. Unlike
 * Session.grantFor(), the result does not follow later changes of the session.
 */
export function queuedWithout(
  ended: readonly ActiveSubscription[],
  session: Session,
  deps: BacklogSnapshotDeps,
): Includes {
  const endedFilters = new Set(ended.map(({ record }) => record.topicFilter));
  const kept = [...session.subscriptions.values()].filter(({ record }) => !endedFilters.has(record.topicFilter));
  return queuedBy(kept, session, deps);
}

/** Like queuedWithout(), for a session that has only these subscriptions. */
export function queuedBy(
  subscriptions: readonly ActiveSubscription[],
  session: Session,
  { index }: BacklogSnapshotDeps,
): Includes {
  const { clientId, imported } = session;
  const plain = subscriptions.flatMap(({ target: { kind, filter } }) => {
    const subscription = kind === 'shared' || kind === 'replay' ? undefined : index.subscribersOf(filter)?.of(session);
    return subscription === undefined ? [] : { filter, subscription };
  });
  const trie = plain.length > SCANNED_FILTERS_MAX ? new TopicTrie<Subscription<Session>>() : undefined;
  for (const { filter, subscription } of plain) trie?.set(filter, subscription);
  return ({ topicName, qos, publisherId }: OutgoingMessage, at: StoredAt) => {
    if (imported && at.shard === 0 && at.offset < imported.end) return rangeAt(imported, at.offset) !== undefined;
    const matching: Subscription<Session>[] = [];
    if (qos === 0) return false;
    if (trie !== undefined) trie.collect(topicName, matching);
    else for (const { filter, subscription } of plain) if (topicMatches(filter, topicName)) matching.push(subscription);
    return matching.some((subscription) => {
      const grant = grantAt(subscription, at);
      const isOwn = subscription.noLocal && publisherId === clientId;
      return !isOwn && grant.qos > 0 && at.offset >= (grant.since?.get(at.shard) ?? 0);
    });
  };
}
