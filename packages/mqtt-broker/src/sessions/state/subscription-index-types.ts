import type { GroupMember } from '../delivery/share-group-member.js';
import type { MatchResult, SubscriptionIndex } from '../routing/subscription-index.js';
import type { Session } from './session.js';

/** All subscriptions, by filter. */
export type SessionIndex = SubscriptionIndex<Session, GroupMember>;
/** The receivers of a message. */
export type SessionMatch = MatchResult<Session, GroupMember>;
