// A presence event. Its JSON is both the record in the presence log and the payload of the retained message.

import { hash } from 'node:crypto';
import { PRESENCE } from '../../access/reserved-topics.js';
import { isPlainLevel } from '../../access/topic-placeholders.js';
import type { Message } from '../../protocol/message.js';
import { ReasonCode } from '../../protocol/reason-codes.js';

export interface PresenceEvent {
  readonly clientId: string;
  readonly state: 'online' | 'offline';
  readonly reason: string;
  /** ISO 8601, on the clock of the broker that reports the event. Never used for ordering. */
  readonly time: string;
  /** Increases with each connection of the client id. */
  readonly connection: number;
  /** The node and the broker instance that had the connection. */
  readonly node: number;
  readonly brokerEpoch: number;
}

/** How a connection ended. `reasonCode` is set if the broker closed it. */
export interface ConnectionEnd {
  readonly kind: 'disconnect' | 'lost';
  readonly reasonCode?: ReasonCode;
}

/** A client id may be as long as a whole topic name, so a long one is replaced by its digest. */
const CLIENT_ID_BYTES_MAX = 256;
/** Connection numbers are near the time in milliseconds. A far larger one would exhaust the counter. */
const CONNECTION_MAX = 2 ** 47;

const REASONS: ReadonlyMap<ReasonCode | undefined, string> = new Map([
  [undefined, 'connection_lost'],
  [ReasonCode.keepAliveTimeout, 'keep_alive_timeout'],
  [ReasonCode.sessionTakenOver, 'taken_over'],
  [ReasonCode.serverShuttingDown, 'server_shutdown'],
]);

export function offlineReason({ kind, reasonCode }: ConnectionEnd): string {
  return kind === 'disconnect' ? 'disconnected' : (REASONS.get(reasonCode) ?? 'closed_by_server');
}

/**
 * Returns the client's topic, in which its id is one level. No two ids share a topic. An encoded id starts with `$`,
 * which the value of a placeholder never does, so an access rule cannot mistake it for the id of another client.
 */
export function presenceTopic(clientId: string): string {
  if (Buffer.byteLength(clientId) > CLIENT_ID_BYTES_MAX) return `${PRESENCE}$sha256-${hash('sha256', clientId)}`;
  return PRESENCE + (isPlainLevel(clientId) ? clientId : `$${clientId.replace(/[%/+#]/g, encodeURIComponent)}`);
}

/** Events are ordered by connection, and within a connection `offline` follows `online`. */
export function isNewer(event: PresenceEvent, than: PresenceEvent | undefined): boolean {
  if (than === undefined || event.connection > than.connection) return true;
  return event.connection === than.connection && event.state === 'offline' && than.state === 'online';
}

export const encodeEvent = (event: PresenceEvent): Buffer => Buffer.from(JSON.stringify(event));

/** Returns undefined if the payload is not an event. */
export function decodeEvent(payload: Buffer): PresenceEvent | undefined {
  try {
    const event: PresenceEvent = JSON.parse(payload.toString());
    const { clientId, state, connection, brokerEpoch } = event;
    const hasNumbers = Number.isInteger(brokerEpoch) && Number.isInteger(connection) && connection < CONNECTION_MAX;
    return typeof clientId === 'string' && (state === 'online' || state === 'offline') && hasNumbers
      ? event
      : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the event in a retained message, unless someone else published it while presence was off. */
export function retainedEvent(message: Message | undefined): PresenceEvent | undefined {
  if (message?.publisherId !== '') return undefined;
  const event = decodeEvent(message.payload);
  return event !== undefined && presenceTopic(event.clientId) === message.topicName ? event : undefined;
}
