import type { MessageProperties, QoS } from './packets.js';

/** The largest Message Expiry Interval. Unlike a session's, it does not mean "never". */
export const EXPIRY_SECONDS_MAX = 0xffff_ffff;

/** A published message from any source: a packet, storage, or the broker itself. */
export interface Message {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties: MessageProperties | undefined;
  /** The publisher's client id. Empty for the broker itself. */
  readonly publisherId: string;
  /** The publisher's authenticated user name. Set only if the message is authorized again before it is published. */
  readonly publisherName?: string | undefined;
  /** @internal Those of the publisher, under the same condition. */
  readonly loginPermissions?: string | undefined;
  readonly publishedAtMs: number;
  /** The expiry time derived from Message Expiry Interval. Undefined if the message never expires. */
  readonly expiresAtMs: number | undefined;
}

/** Whether it is a fence record or an erased copy in memory. Both have expired at time 0, and no interface shows them. */
export const isErased = ({ expiresAtMs }: Pick<Message, 'expiresAtMs'>): boolean => expiresAtMs === 0;
