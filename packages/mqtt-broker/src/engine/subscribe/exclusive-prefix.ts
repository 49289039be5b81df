// A filter with and without `$exclusive/` counts as one subscription. The newer form replaces the older.

import type { SubscriptionTarget } from '../../protocol/topic-filter.js';
import type { ActiveSubscription, Session } from '../../sessions/state/session.js';
import type { StoredSession } from '../../sessions/state/session-store.js';

const EXCLUSIVE = '$exclusive/';

export const isExclusive = (topicFilter: string): boolean => topicFilter.startsWith(EXCLUSIVE);

/** Returns whether a stored session subscribes to `$exclusive/<filter>`. */
export const hasExclusive = (stored: StoredSession | undefined, filter: string): boolean =>
  stored?.subscriptions.some(({ topicFilter }) => topicFilter === EXCLUSIVE + filter) === true;

/** Returns the session's subscription to this filter, with or without `$exclusive/`. */
export function subscriptionInEitherForm(
  session: Session,
  topicFilter: string,
  target: SubscriptionTarget,
): ActiveSubscription | undefined {
  return session.subscriptionTo(topicFilter) ?? session.subscriptionTo(otherForm(target) ?? '');
}

/** Returns the filter with `$exclusive/` toggled, or undefined for shared subscriptions and replays. */
function otherForm(target: SubscriptionTarget): string | undefined {
  if (target.kind === 'plain') return EXCLUSIVE + target.filter;
  return target.kind === 'exclusive' ? target.filter : undefined;
}
