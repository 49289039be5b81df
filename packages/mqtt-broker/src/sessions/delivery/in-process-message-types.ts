import type { MessageProperties, QoS } from '../../protocol/packets.js';

/** Who publishes from within the process. Only the calls of the embedding application wait for full queues. */
export type Caller = 'application' | 'broker';

/** A message published from within the process: by rules, $SYS or broker.publish(). */
export interface LocalMessage {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties?: MessageProperties | undefined;
  /** Message lifetime in seconds. Unlimited if absent. */
  readonly messageExpiryInterval?: number | undefined;
  /** @internal Called if a limit keeps the message from being retained, although it is delivered. */
  readonly onNotRetained?: (() => void) | undefined;
}

/** A message passed to an in-process listener, which gets its own copy, or to `onDeliver`, which must not change it. */
export interface DeliveredMessage {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties: MessageProperties | undefined;
  /** The publisher's client id. Empty for a message published in-process. */
  readonly publisherId?: string | undefined;
  /** The packet id of the QoS 1 or 2 PUBLISH that this broker received, otherwise 0. */
  readonly packetId?: number | undefined;
  /** Storage time in Unix milliseconds, or 0 if the message was not stored. Not set for listeners. */
  readonly publishedAtMs?: number | undefined;
}

/** Changes to a message for one client. Omitted fields are unchanged. */
export type DeliveryChange = Partial<Pick<DeliveredMessage, 'topicName' | 'payload' | 'retain' | 'properties'>>;

/** With `this broker`, messages published on peer brokers may be omitted. */
export type SubscriptionScope = 'all brokers' | 'this broker';

/** Called synchronously during the publish. Errors are logged and do not affect clients. */
export type MessageListener = (message: DeliveredMessage) => void;
