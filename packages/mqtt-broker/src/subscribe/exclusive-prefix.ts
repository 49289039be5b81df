// A filter with and without `$exclusive/`: a client has one subscription to both, the newer one.

import type { SubscriptionTarget } from '../protocol/topic-filter.js';
import type { HeldSubscription, Session } from '../session/session.js';

const EXCLUSIVE = '$exclusive/';

export const isExclusive = (topicFilter: string): boolean => topicFilter.startsWith(EXCLUSIVE);

/** The session's subscription to this filter, with or without `$exclusive/`. */
export function heldLike(
  { subscriptions }: Session,
  topicFilter: string,
  target: SubscriptionTarget,
): HeldSubscription | undefined {
  return subscriptions.get(topicFilter) ?? subscriptions.get(otherForm(target) ?? '');
}

/** The filter with `$exclusive/` if it had none, and without it if it had; undefined for shared filters and replays. */
function otherForm(target: SubscriptionTarget): string | undefined {
  if (target.kind === 'plain') return EXCLUSIVE + target.filter;
  return target.kind === 'exclusive' ? target.filter : undefined;
}
