import { clientKind } from '../../access/client-kinds.js';
import type { SubscriptionRequest } from '../../protocol/packets.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import type { Session } from '../../sessions/state/session.js';
import { FROM_NOW_ON } from '../../sessions/state/subscription-record.js';
import { compactOffsets } from '../../storage/log/compact-offsets.js';
import type { DispatchedOffsets } from '../../storage/log/dispatched-offsets.js';
import type { MessageShards } from '../../storage/log/message-shards.js';

interface StartOffsetsDeps {
  readonly shards: MessageShards;
  readonly cursors: Pick<CursorCommitter, 'committedOf'>;
  readonly dispatched: DispatchedOffsets;
}

/**
 * Returns the start offsets of a new subscription. They keep the subscription from receiving earlier messages, even
 * if the session or this broker lags. A session with QoS 0 subscriptions always needs start offsets. For such a
 * session, a peer may forward a message at QoS 0 after this broker has already read it from the log. A bridge
 * always needs them, because they mark where a replay of the same filter must end. In a stream, they also limit a
 * rewind.
 */
export function startOffsetsFor(
  session: Session,
  requests: readonly SubscriptionRequest[],
  { shards, cursors, dispatched }: StartOffsetsDeps,
): ReadonlyMap<number, number> {
  const { clientId, durable, beginnings, subscriptionsAtQoS0 } = session;
  if (durable === undefined) return FROM_NOW_ON;
  const isNeeded = subscriptionsAtQoS0 > 0 || clientKind(clientId).movesOwnBacklog;
  const since = new Map<number, number>();
  // The cursors that a restart would load. They are never ahead of the current cursors.
  const places = cursors.committedOf(durable) ?? beginnings;
  for (const [shard, end] of dispatched.knownEnds().entries()) {
    const lowest = shards.trimmed.has(shard) ? places : beginnings; // a rewind lowers the cursor in a stream
    if (isNeeded || (lowest[shard] ?? 0) < end) since.set(shard, end);
  }
  // Without an entry, a rewind could not tell this subscription from one that an earlier version stored.
  for (const { topicFilter } of shards.streams.isEmpty ? [] : requests)
    for (const { shard } of shards.streams.overlapping(topicFilter.replace(/^\$exclusive\//, '')))
      since.set(shard, dispatched.knownEndOf(shard));
  return since.size === 0 ? FROM_NOW_ON : compactOffsets(since);
}
