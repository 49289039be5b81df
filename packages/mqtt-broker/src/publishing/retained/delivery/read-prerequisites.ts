// Decides what the retained messages of a SUBSCRIBE must wait for, so that no older message on their topics follows them.
//
// For messages in memory, the topics are compared with the filter. Messages in the log are not read. Instead, they are
// assumed to match if the filter overlaps any subscription that can have queued messages, including those that it has
// inherited from an ended subscription.

import { overlaps, topicMatches } from '../../../protocol/topic-filter.js';
import type { ActiveSubscription, Session } from '../../../sessions/state/session.js';
import { type LiveMessage, needsQueue } from './live-message.js';

/**
 * What must be sent before a filter's retained messages. `memory`: the messages that are held (held-messages.ts), or
 * are about to be resent. `queue`: also the session's unsent queue.
 */
export type ReadPrerequisite = 'none' | 'memory' | 'queue';

/** The subscriptions of one SUBSCRIBE. */
export interface NewSubscriptions {
  readonly subscriptions: readonly ActiveSubscription[];
  /** The subscriptions of the packet that replace no other, and so have no queued messages. */
  readonly added?: readonly ActiveSubscription[];
  /** Whether peers may have stored messages for the session that this broker has not dispatched yet. */
  readonly mayLag?: boolean;
}

/** Beyond these limits, a filter is assumed to match: the comparisons of one packet, and the candidates of one filter. */
const LIMITS = { comparisons: 250_000, subscriptions: 1_000 } as const;

/** Returns the prerequisite of each filter's read. */
export function readPrerequisites(
  session: Session,
  newSubscriptions: NewSubscriptions,
  held: LiveMessage[],
): Map<string, ReadPrerequisite> {
  const { subscriptions, added = [], mayLag = false } = newSubscriptions;
  const { delivery } = session;
  const unsent = delivery.unsentTopics();
  const queued = new Set(unsent.queued);
  const inMemory = new Set(unsent.resends);
  for (const live of held) (needsQueue(live) ? queued : inMemory).add(live.message.topicName);
  const hasUnread = session.durable !== undefined && (mayLag || !delivery.hasSent(delivery.queueEnd()));
  const addedFilters = new Set(added.map(({ record }) => record.topicFilter));
  let comparisons = 0;

  // An undefined topic is one that is not known, so it may match.
  const mayMatch = (filter: string, topics: ReadonlySet<string | undefined>): boolean => {
    if (topics.has(undefined) || topics.has(filter)) return true;
    if (topics.size === 0 || !/[+#]/.test(filter)) return false;
    for (const topic of topics)
      if (++comparisons > LIMITS.comparisons || topicMatches(filter, topic ?? '')) return true;
    return false;
  };
  const mayHaveQueued = ({ record, target: { kind } }: ActiveSubscription): boolean =>
    kind !== 'shared' &&
    kind !== 'replay' &&
    !addedFilters.has(record.topicFilter) &&
    (record.qos > 0 || session.isEarlierQueued(record));
  const mayMatchUnread = (filter: string): boolean => {
    const candidates = session.overlapping([filter], LIMITS.subscriptions);
    if (candidates === undefined || hasImportedQueue(session)) return true;
    for (const one of candidates)
      if (++comparisons > LIMITS.comparisons || (overlaps(one.target.filter, filter) && mayHaveQueued(one)))
        return true;
    return false;
  };
  const prerequisiteOf = (filter: string): ReadPrerequisite => {
    if (mayMatch(filter, queued) || (hasUnread && mayMatchUnread(filter))) return 'queue';
    return mayMatch(filter, inMemory) ? 'memory' : 'none';
  };
  return new Map(subscriptions.map(({ target: { filter } }) => [filter, prerequisiteOf(filter)]));
}

/** Imported messages are delivered whatever the subscriptions are. */
const hasImportedQueue = ({ imported, durable }: Session): boolean =>
  imported !== undefined && (durable?.firstUnread()[0] ?? 0) < imported.end;
