import type { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Session } from '../session/session.js';
import type { WillPublisher } from '../will/will-publisher.js';

/** Whether the session on this broker goes on or is discarded when its client connects, here or to another broker. */
export function fateOf(
  session: Session | undefined,
  client: { readonly cleanStart: boolean; readonly username: string | undefined },
  wills: Pick<WillPublisher, 'discard'>,
  refusals: LimitedLog,
): 'resume' | 'discard' {
  if (client.cleanStart || isAnothers(session, client, refusals)) return 'discard';
  if (session === undefined || !isUnheardOf(session)) return 'resume';
  wills.discard(session); // one that was to wait: the client is back [MQTT-3.1.3-9]
  return 'discard';
}

/**
 * Whether the session belongs to another user. A session that began with a user name is resumed by that user alone:
 * messages that wait in it are for nobody else who knows the client id.
 */
function isAnothers(
  session: Session | undefined,
  { username }: { readonly username: string | undefined },
  refusals: LimitedLog,
): boolean {
  const owner = session?.username;
  if (owner === undefined || owner === username) return false;
  const fields = { clientId: session?.clientId, owner, username };
  refusals.say(fields, 'a session is not resumed: it belongs to another user; it ends');
  return true;
}

/**
 * Whether the client may not know of the session, because the broker that began it was killed before CONNACK. Such a
 * client would not subscribe again if it were told that the session is there. If it had CONNACK after all, it has
 * neither subscribed nor published at QoS 1 or 2, and a new session costs it nothing.
 */
function isUnheardOf({ isUntold, ticket, subscriptionCount, hasIncoming, inflightCount }: Session): boolean {
  return isUntold === true && ticket === 0 && subscriptionCount === 0 && !hasIncoming && inflightCount === 0;
}
