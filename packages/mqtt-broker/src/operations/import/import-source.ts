// The state of another broker, as the input of an import. Only the reader of that broker's format implements it.
//
// Text that is not valid UTF-8 is passed as a string that is not well-formed, so that it can be reported.

import type { QoS, RetainHandling } from '../../protocol/packets.js';

export interface SourceMessage {
  readonly topicName: string;
  readonly publisherId: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly expiresAtMs: number | undefined;
  /** The size of the payload and the properties. */
  readonly bodyBytes: number;
  /** Returns the properties as encoded in PUBLISH, including their length, or an empty buffer. */
  properties(): Buffer;
  payload(): Buffer;
}

export interface SourceSubscription {
  readonly topicFilter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: RetainHandling;
  readonly identifier: number | undefined;
}

export interface SourceDelivery {
  /** The number of the message, or undefined if the source lacks it. */
  readonly message: number | undefined;
  /**
   * `sent`: waiting for PUBACK or PUBREC. `released`: waiting for PUBCOMP. `inbound`: the client has sent the message
   * at QoS 2 but not released it, and no subscriber has it yet.
   */
  readonly stage: 'queued' | 'sent' | 'released' | 'inbound';
  readonly packetId: number;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly identifier: number | undefined;
}

export interface SourceSession {
  readonly clientId: string;
  /** Infinity if the session never expires. */
  readonly expiresAtMs: number;
  readonly subscriptions: readonly SourceSubscription[];
  /** In queue order. */
  readonly deliveries: readonly SourceDelivery[];
}

/** Read several times, so that only one session and one payload are in memory at a time. */
export interface ImportSource {
  /** Messages are numbered from 0, in publish order. */
  readonly messageCount: number;
  message(number: number): SourceMessage;
  sessions(): Iterable<SourceSession>;
  /** The numbers of the retained messages. */
  retained(): Iterable<number>;
}
