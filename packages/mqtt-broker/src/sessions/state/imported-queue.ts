// The messages that another broker had queued for a session when the session was imported (operations/import/import-plan.ts).
//
// A queue cannot be derived from subscriptions: it omits matching messages that the client has already received, and
// includes messages of shared or removed subscriptions. So the session record lists the offsets of the queued messages
// until the client has received them all.
//
//   "imported":{"end":900,"ranges":[[10,14],[20,21,7]],"inflight":[[10,513]]}
//
// Imported messages are at the start of message shard 0. Each is stored with the QoS and retain flag of its delivery.

import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import type { RestoredDelivery } from '../delivery/durable-inflight.js';
import { list, object, wholeNumber } from './json-field-validators.js';

/** `to` is exclusive. */
export type ImportedRange = readonly [from: number, to: number, ...subscriptionIdentifiers: number[]];

export interface ImportedQueue {
  /** The offset after the imported messages of all sessions. Subscriptions match only from here on. */
  readonly end: number;
  /** The session's messages, in ascending order. */
  readonly ranges: readonly ImportedRange[];
  /** QoS 1 messages that were sent but not acknowledged. Such messages at QoS 2 are in the session log. */
  readonly inflight: readonly (readonly [offset: number, packetId: number])[];
}

/** Errors: TypeError. */
export function decodeImportedQueue(written: unknown): ImportedQueue {
  const { end, ranges, inflight } = object(written, 'imported');
  const rows = (value: unknown, name: string) =>
    list(value, name).map((row): ImportedRange => {
      const [first, second, ...rest] = list(row, name);
      return [wholeNumber(first, name), wholeNumber(second, name), ...rest.map((one) => wholeNumber(one, name))];
    });
  return {
    end: wholeNumber(end, 'end'),
    ranges: rows(ranges, 'ranges'),
    inflight: rows(inflight, 'inflight').map(([offset, packetId]) => [offset, packetId]),
  };
}

/** Returns the range that contains the offset, or undefined if the message is for other sessions. */
export function rangeAt({ ranges }: ImportedQueue, offset: number): ImportedRange | undefined {
  for (let low = 0, high = ranges.length; low < high; ) {
    const middle = (low + high) >>> 1;
    const range = ranges[middle] as ImportedRange; // below the length
    if (offset < range[0]) high = middle;
    else if (offset >= range[1]) low = middle + 1;
    else return range;
  }
  return undefined;
}

/** Removes the offsets from `end` on, which storage has lost and will reuse. */
export function truncateQueue(queue: ImportedQueue, end: number): ImportedQueue {
  if (queue.end <= end) return queue;
  return {
    end,
    ranges: queue.ranges.filter(([from]) => from < end).map(([from, to, ...ids]) => [from, Math.min(to, end), ...ids]),
    inflight: queue.inflight.filter(([offset]) => offset < end),
  };
}

interface ResumePoint {
  readonly positions: readonly number[];
  readonly unread: readonly UnreadRange[];
  readonly deliveries: readonly RestoredDelivery[];
}

/**
 * Adds the imported queue to a resume point, starting at the session's committed cursor in shard 0. `from.positions`
 * may be above that cursor. The imported messages of other sessions are skipped.
 */
export function withImportedQueue(
  from: ResumePoint,
  { end, ranges, inflight }: ImportedQueue,
  cursor: number,
): ResumePoint {
  const [position = 0, ...otherShards] = from.positions;
  if (cursor >= end) return from;
  const unread = ranges.map(([offset, to]) => ({ shard: 0, offset: Math.max(offset, cursor), to }));
  // The packet id of an imported message may have been reused since the import. The message is then sent under a new
  // id.
  const used = new Set(from.deliveries.map(({ packetId }) => packetId));
  const resent = inflight
    .filter(([offset, packetId]) => offset >= cursor && !used.has(packetId))
    .map(([offset, packetId]) => ({ packetId, at: { shard: 0, offset }, stage: 'sent', qos: 1 }) as const);
  const rank = ({ at, stage }: RestoredDelivery) =>
    stage === 'sent' && at.shard === 0 ? Math.min(at.offset, end) : end;
  return {
    positions: [Math.max(position, end), ...otherShards],
    unread: [...unread, ...from.unread],
    deliveries: [...resent, ...from.deliveries].sort((one, other) => rank(one) - rank(other)),
  };
}
