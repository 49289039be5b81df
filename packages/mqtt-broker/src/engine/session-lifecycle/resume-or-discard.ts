import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { WillPublisher } from '../../publishing/will/will-publisher.js';
import type { Session } from '../../sessions/state/session.js';

/** Decides whether a local session is resumed or discarded when its client connects to this broker or to a peer. */
export function resumeOrDiscard(
  session: Session,
  client: { readonly cleanStart: boolean; readonly username: string | undefined },
  wills: Pick<WillPublisher, 'discard'>,
  refusals: RateLimitedLog,
): 'resume' | 'discard' {
  if (client.cleanStart || belongsToAnotherUser(session, client, refusals)) return 'discard';
  if (!isUnknownToClient(session)) return 'resume';
  wills.discard(session); // a delayed will is cancelled on reconnect [MQTT-3.1.3-9]
  return 'discard';
}

/**
 * Returns whether the session belongs to another user. Only its owner may resume a session, so that knowing a client
 * id gives no access to its queued messages. For a released one, the caller has checked the new user's permissions.
 */
function belongsToAnotherUser(
  session: Session,
  { username }: { readonly username: string | undefined },
  refusals: RateLimitedLog,
): boolean {
  const owner = session.username;
  if (owner === undefined || owner === username || (session.isTransferable && username)) return false;
  const fields = { clientId: session.clientId, owner, username };
  refusals.log(fields, 'a session belongs to another user, so it is discarded instead of resumed');
  return true;
}

/**
 * Returns whether the client may be unaware of the session. This happens if the broker that created the session crashed
 * before it sent CONNACK. If such a client received Session Present, it would not subscribe. Starting a new session is
 * safe even if the client did receive CONNACK, because the client has neither subscribed nor published at QoS 1 or 2.
 */
function isUnknownToClient({ isUntold, ticket, subscriptionCount, hasIncoming, inflightCount }: Session): boolean {
  return isUntold === true && ticket === 0 && subscriptionCount === 0 && !hasIncoming && inflightCount === 0;
}
