// What a graceful shutdown or a migration saves of a session's outbound messages, in addition to its QoS 2 state. It
// stays valid until the client connects again.

import type { StoredAt } from '../../storage/log/message-position.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';

/** The replay (a subscription that reads a stream from an earlier point) that has sent a message. */
export interface ReplayProgress {
  /** The broker's internal number for the replay subscription, not an MQTT Subscription Identifier. */
  readonly subscription: number;
  /** Its next unsent offset. */
  readonly position: number;
}

/** An unacknowledged QoS 1 message. */
export interface SavedDelivery {
  readonly packetId: number;
  /** The shard and offset of the message. */
  readonly at: StoredAt;
  /** The replay that sent it, or `ended` if that replay is gone. Undefined if no replay sent it. */
  readonly replay?: ReplayProgress | 'ended' | undefined;
}

export interface SavedInflight {
  readonly nextPacketId: number;
  /**
   * Packet ids to skip when new ones are allocated: their messages are not saved, but the client may still acknowledge
   * them.
   */
  readonly skippedIds: readonly number[];
  /**
   * The first unread offset of each shard. Every earlier message of the session's own subscriptions, apart from
   * replays, is in flight or settled.
   */
  readonly firstUnread: readonly number[];
  readonly deliveries: readonly SavedDelivery[];
  /** The ids of the QoS 1 and 2 messages, in the order of their resends. */
  readonly order: readonly number[];
}

/** Returns the parts of the ranges that the session has not read. */
export function unreadParts(ranges: readonly UnreadRange[], saved: SavedInflight | undefined): UnreadRange[] {
  return ranges
    .map((range) => ({ ...range, offset: Math.max(range.offset, saved?.firstUnread[range.shard] ?? 0) }))
    .filter(({ offset, to }) => offset < to);
}

/**
 * Removes the offsets that storage has lost and may reuse: those at or above `ends`, the log end of each shard. Returns
 * `saved` itself if there are none.
 */
export function truncateSaved(saved: SavedInflight, ends: readonly number[]): SavedInflight {
  const capped = (offset: number, shard: number): number => Math.min(offset, ends[shard] ?? 0);
  const isLost = ({ at, replay }: SavedDelivery): boolean => {
    const logEnd = ends[at.shard] ?? 0;
    if (replay === undefined || replay === 'ended') return at.offset >= logEnd;
    // The delivery also holds the replay's next offset, which is invalid if it lies beyond the log end.
    return replay.position > logEnd;
  };
  const lost = saved.deliveries.filter(isLost);
  if (lost.length === 0 && saved.firstUnread.every((offset, shard) => offset === capped(offset, shard))) return saved;
  return {
    ...saved,
    skippedIds: [...saved.skippedIds, ...lost.map(({ packetId }) => packetId)],
    firstUnread: saved.firstUnread.map(capped),
    deliveries: saved.deliveries.filter((one) => !isLost(one)),
  };
}
