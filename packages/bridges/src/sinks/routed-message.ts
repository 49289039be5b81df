// The message that a sink gets for a packet of the local broker.

import type { Properties } from '@robustmq/mqtt-broker/client';
import { refusedAtMsOf } from '../contract/dead-letter-format.js';
import { dueMsOf, expiresAtMsOf } from '../contract/message-expiry.js';
import type { Origin } from '../contract/message-origin.js';
import type { Reason } from '../contract/reason.js';
import type { Metric, SinkMessage } from '../contract/sink-interface.js';
import type { Routed } from '../contract/topic-routes.js';
import type { SourceMessage } from './local-broker-reader.js';
import { messageIdOf } from './message-id.js';

interface Identity {
  readonly clusterId: string;
  readonly sequence: number;
  readonly origin: Origin | undefined;
}

/** A class, because V8 reads its fields faster than those of an object built by spreading. */
export class RoutedMessage implements SinkMessage {
  readonly filter: string;
  readonly topic: string;
  readonly source: string;
  readonly wildcards: SinkMessage['wildcards'];
  payload: Buffer;
  readonly retain: boolean;
  properties: Properties;
  readonly publishedAtMs: number;
  readonly originAtMs: number | undefined;
  readonly offset: number | undefined;
  readonly shard: number | undefined;
  readonly storedAtMs: number | undefined;
  readonly isRepeated: boolean;
  metrics: readonly Metric[] | undefined;
  refusal: Reason | undefined;
  readonly #from: SourceMessage;
  readonly #identity: Identity;

  constructor(from: SourceMessage, { topic, wildcards }: Routed, identity: Identity) {
    const { message, publishedAtMs, filter, offset } = from;
    this.filter = filter;
    this.topic = topic;
    this.source = message.topicName;
    this.wildcards = wildcards;
    this.payload = message.payload;
    this.retain = message.retain;
    this.properties = message.properties ?? {};
    this.publishedAtMs = publishedAtMs;
    this.originAtMs = identity.origin?.atMs;
    // An expired dead letter may be resent after later ones, whose checkpoint must not count for it.
    this.offset =
      expiresAtMsOf(message) !== undefined && dueMsOf(message) === Number.POSITIVE_INFINITY ? undefined : offset;
    this.shard = from.position === undefined ? undefined : Number.parseInt(from.position, 10);
    this.storedAtMs = refusedAtMsOf(message);
    this.isRepeated = message.dup;
    this.#from = from;
    this.#identity = identity;
  }

  /** Replaces the payload with the JSON array of its metrics. The id still follows from the original. */
  encode(metrics: readonly Metric[]): void {
    this.payload = Buffer.from(`[${metrics.map(({ text }) => text).join(',')}]`);
    this.properties = { ...this.properties, contentType: 'application/json' };
  }

  get id(): string {
    const { clusterId, sequence, origin } = this.#identity;
    return messageIdOf(this.#from, clusterId, sequence, origin);
  }
}
