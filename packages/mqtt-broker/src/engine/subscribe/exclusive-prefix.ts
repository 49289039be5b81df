// A session has a filter either with or without `$exclusive/`, because the index has one entry per session and filter.

import type { SubscriptionTarget } from '../../protocol/topic-filter.js';
import type { ActiveSubscription, Session } from '../../sessions/state/session.js';
import type { StoredSession } from '../../sessions/state/session-store.js';

const EXCLUSIVE = '$exclusive/';

export const isExclusive = (topicFilter: string): boolean => topicFilter.startsWith(EXCLUSIVE);

/** Returns whether a stored session subscribes to `$exclusive/<filter>`. */
export const hasExclusive = (stored: StoredSession | undefined, filter: string): boolean =>
  stored?.subscriptions.some(({ topicFilter }) => topicFilter === EXCLUSIVE + filter) === true;

/** Returns the session's subscription to this filter with `$exclusive/` toggled, if it has one. */
export function otherFormOf(session: Session, { kind, filter }: SubscriptionTarget): ActiveSubscription | undefined {
  if (kind === 'plain') return session.subscriptionTo(EXCLUSIVE + filter);
  return kind === 'exclusive' ? session.subscriptionTo(filter) : undefined;
}
