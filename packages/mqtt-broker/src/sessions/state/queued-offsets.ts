// Associates each topic filter with the offsets of the messages queued for its persistent sessions.

import { assert } from '@robustmq/stdx/assert';
import { FilterOffsets } from '../delivery/filter-offsets.js';
import type { FilterSubscribers } from '../routing/filter-subscribers.js';
import type { Session } from './session.js';
import type { SessionIndex } from './subscription-index-types.js';

/** Sessions visited between two clock checks. */
const STEP_SESSIONS = 256;

/** The offsets of the messages queued for a filter's persistent sessions. */
class QueuedOffsets extends FilterOffsets {
  readonly #subscribers: FilterSubscribers<Session>;

  constructor(subscribers: FilterSubscribers<Session>) {
    super();
    this.#subscribers = subscribers;
  }

  isIndexedFor(session: Session): boolean {
    return (this.#subscribers.of(session)?.qos ?? 0) > 0;
  }

  *lower(offsets: Map<number, number>): Generator<void> {
    let asked = 0;
    for (const { session, qos } of this.#subscribers.values()) {
      if (++asked % STEP_SESSIONS === 0) yield;
      if (qos === 0 || session.durable === undefined) continue;
      for (const [shard, offset] of offsets) {
        const since = session.durable.offlineSince(shard) ?? offset;
        if (since < offset) offsets.set(shard, since);
      }
    }
  }
}

/** Returns a filter's queued offsets, or undefined if no persistent session subscribes to it at QoS 1 or 2. */
export function queuedOffsetsOf(subscribers: FilterSubscribers<Session>): FilterOffsets | undefined {
  if (subscribers.storedCount === 0) return undefined;
  subscribers.attachment ??= new QueuedOffsets(subscribers);
  assert(subscribers.attachment instanceof FilterOffsets, 'the attachment must be a FilterOffsets');
  return subscribers.attachment;
}

/**
 * Yields the queued offsets of each filter that the session subscribes to at QoS 1 or 2. `noted` contains all filters
 * with queued offsets. Iterates over `noted` or the subscriptions, whichever is smaller.
 */
export function* queuedOffsetsOfSession(
  session: Session,
  index: Pick<SessionIndex, 'subscribersOf'>,
  noted: ReadonlySet<FilterOffsets>,
): Generator<FilterOffsets> {
  const { subscriptions } = session;
  if (noted.size < subscriptions.size) {
    for (const places of noted) if (places instanceof QueuedOffsets && places.isIndexedFor(session)) yield places;
    return;
  }
  for (const [, { attachment }] of indexedFilters(session, index))
    if (attachment instanceof FilterOffsets) yield attachment;
}

/** Yields the filters whose messages are queued for the session, with their subscribers. */
export function* indexedFilters(
  { subscriptions }: Session,
  index: Pick<SessionIndex, 'subscribersOf'>,
): Generator<readonly [string, FilterSubscribers<Session>]> {
  for (const { target, record } of subscriptions.values()) {
    // Shared subscriptions and replays have their own readers.
    if (record.qos === 0 || target.kind === 'shared' || target.kind === 'replay') continue;
    const subscribers = index.subscribersOf(target.filter);
    if (subscribers !== undefined) yield [target.filter, subscribers];
  }
}
