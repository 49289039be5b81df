// Validates in-process publishes and subscriptions like those of clients. A malformed message would disconnect every
// client that receives it, including later subscribers if it is retained.

import { inspect } from 'node:util';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { PendingCalls } from '@robustmq/stdx/pending-calls';
import { type Durability, StorageError } from '@robustmq/storage-adapter';
import { PRESENCE } from './access/reserved-topics.js';
import { bytesOf, canBeSent } from './connection/hook-result-validation.js';
import type { LocalMessage, MessageListener, SubscriptionScope } from './delivery/in-process-message-types.js';
import type { SessionEngine } from './engine-api/engine-contract.js';
import { RateLimitedEventLog } from './limits/rate-limited-event-log.js';
import { isGroupDeadLetter } from './protocol/dead-letter-format.js';
import { check, MqttError } from './protocol/errors.js';
import { TEXT_BYTES_MAX } from './protocol/packet-writer.js';
import { type MessageProperties, type QoS, VARIABLE_BYTE_INTEGER_MAX } from './protocol/packets.js';
import { checkTopicName, parseTopicFilter, type TopicLimits } from './protocol/topic-filter.js';

/** A message for broker.publish(). */
export interface ApplicationMessage {
  readonly topicName: string;
  /** A string is sent as UTF-8. */
  readonly payload: string | Uint8Array;
  /** Default 0. */
  readonly qos?: QoS | undefined;
  /** Default false. */
  readonly retain?: boolean | undefined;
  /** MQTT 5 properties. Default: none. */
  readonly properties?: MessageProperties | undefined;
  /** The message lifetime in seconds. Default: no expiry. */
  readonly messageExpiryInterval?: number | undefined;
}

/** The maximum remaining length of a packet [MQTT-1.5.5-1], minus the longest topic name and its length prefix. */
const PAYLOAD_BYTES_MAX = VARIABLE_BYTE_INTEGER_MAX - (TEXT_BYTES_MAX + 2);
const EXPIRY_SECONDS_MAX = 0xffff_ffff;
/** Characters that are also rejected in strings from clients (protocol/decode-utf8.ts). */
const UNWANTED = /[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]/u;

export interface InProcessPubSubDeps {
  readonly limits: TopicLimits;
  readonly presence: boolean;
  readonly clock: Clock;
  readonly calls: PendingCalls;
  readonly logger: Logger;
  /** The durability of the storage, if known. */
  readonly durability: Durability | undefined;
}

export class InProcessPubSub implements Pick<SessionEngine, 'subscribe'> {
  readonly #engine: Pick<SessionEngine, 'publish' | 'subscribe'>;
  readonly #limits: TopicLimits;
  readonly #presence: boolean;
  readonly #calls: PendingCalls;
  readonly #logger: Logger;
  readonly #durability: Durability | undefined;
  readonly #refusals: RateLimitedEventLog<'publish()' | 'subscribe()'>;
  /** `closed and said`: the warning about calls after close() has been logged. */
  #state: 'open' | 'closed' | 'closed and said' = 'open';

  constructor(engine: Pick<SessionEngine, 'publish' | 'subscribe'>, deps: InProcessPubSubDeps) {
    this.#engine = engine;
    this.#limits = deps.limits;
    this.#presence = deps.presence;
    this.#calls = deps.calls;
    this.#logger = deps.logger;
    this.#durability = deps.durability;
    this.#refusals = new RateLimitedEventLog(deps.clock, (call, fields) =>
      deps.logger.warn(fields, `${call} was called with an invalid argument and has no effect`),
    );
  }

  publish(message: ApplicationMessage): Promise<void> {
    const isOpen = this.#state === 'open';
    if (!isOpen) this.#warnClosed('publish()');
    let checked: LocalMessage;
    try {
      checked = this.check(message);
    } catch (error) {
      this.#refusals.count('publish()', { error: errorMessage(error) });
      return markHandled(Promise.reject(error));
    }
    return isOpen ? this.#calls.track(this.#engine.publish(checked)) : markHandled(this.#publishLate(checked));
  }

  /** Throws if publish() would refuse the message as invalid. */
  check(message: ApplicationMessage): LocalMessage {
    const checked = checkedMessage(message, this.#limits);
    const { topicName } = checked;
    if (!topicName.startsWith('$')) return checked;
    const target = topicName.replace(/^\$delayed\/\d+\//, '');
    const isPresence = this.#presence && target.startsWith(PRESENCE);
    if (!isPresence && !isGroupDeadLetter(target)) return checked;
    const why = `topics below ${isPresence ? '$presence' : '$refused/$share'} are reserved for the broker`;
    throw new MqttError('TOPIC_NAME_INVALID', `publish() to ${shown(topicName)}: ${why}`);
  }

  /**
   * Publishes after close(). If storage is still open, the message is stored for persistent sessions and as a retained
   * message.
   */
  async #publishLate(message: LocalMessage): Promise<void> {
    try {
      await this.#engine.publish(message);
    } catch (error) {
      const isClosed = error instanceof StorageError && error.code === 'CLOSED';
      if (isClosed && this.#durability === 'memory') return; // in-memory state ended with the broker
      const place = `publish() to ${shown(message.topicName)} after close()`;
      throw new MqttError('ENGINE_CLOSED', `${place}: the message is not stored: ${errorMessage(error)}`, {
        cause: error,
      });
    }
  }

  subscribe(topicFilter: string, listener: MessageListener, from?: SubscriptionScope): () => void {
    if (this.#state !== 'open') this.#warnClosed('subscribe()');
    if (typeof listener !== 'function')
      throw new MqttError(
        'INVALID_OPTION',
        'subscribe() takes a topic filter and a listener: a function that receives the messages',
      );
    if (typeof topicFilter !== 'string')
      throw new MqttError(
        'TOPIC_FILTER_INVALID',
        `subscribe(${shown(topicFilter)}): the topic filter must be a string`,
      );
    check.oneOf('from', from ?? 'all brokers', ['all brokers', 'this broker']);
    const why = whyInvalidFilter(topicFilter, this.#limits);
    if (why === undefined) return this.#engine.subscribe(topicFilter, listener, from);
    this.#refusals.count('subscribe()', { error: `subscribe(${shown(topicFilter)}): ${why}` });
    return () => {};
  }

  /** Marks the broker as closed, so that later calls log a warning. */
  close(): void {
    this.#state = 'closed';
  }

  /** Logs only once that the broker is closed, because a timer may keep calling until the process exits. */
  #warnClosed(call: string): void {
    if (this.#state === 'closed and said') return;
    this.#state = 'closed and said';
    this.#logger.warn(
      `${call} was called after close(): no client is connected, and a message is stored only if storage is still open. Stop the caller before closing the broker`,
    );
  }
}

/**
 * Marks the promise as handled, so that Node does not exit if it rejects. A timer that fires after close(), or an
 * invalid topic name from a database, should not crash the application. Callers that await the promise still receive
 * the error.
 */
function markHandled(published: Promise<void>): Promise<void> {
  published.catch(() => {});
  return published;
}

function checkedMessage(message: ApplicationMessage, limits: TopicLimits): LocalMessage {
  if (typeof message !== 'object' || message === null || Array.isArray(message))
    throw new MqttError(
      'INVALID_OPTION',
      "publish() takes one object, such as the message { topicName: 'a/b', payload: 'text' }",
    );
  const { topicName, payload: given } = message;
  const qos = message.qos ?? 0; // JSON and databases use null for absent values
  const retain = message.retain ?? false;
  const properties = message.properties ?? undefined;
  const seconds = message.messageExpiryInterval ?? undefined;
  const why = whyInvalidName(topicName, limits);
  if (why !== undefined) throw new MqttError('TOPIC_NAME_INVALID', `publish() to ${shown(topicName)}: ${why}`);
  const refused = (text: string) => new MqttError('INVALID_OPTION', `publish() to ${shown(topicName)}: ${text}`);
  if (qos !== 0 && qos !== 1 && qos !== 2) throw refused(`qos is ${shown(qos)}: expected 0, 1 or 2`);
  if (typeof retain !== 'boolean') throw refused(`retain is ${shown(retain)}: expected true or false`);
  const payload = bytesOf(given);
  if (payload === undefined)
    throw refused(`payload is ${given === null ? 'null' : typeof given}: expected a string, a Buffer or a Uint8Array`);
  if (payload.length > PAYLOAD_BYTES_MAX)
    throw new MqttError(
      'PACKET_TOO_LARGE',
      `publish() to ${shown(topicName)}: ${payload.length} bytes exceed the maximum packet size`,
    );
  if (seconds !== undefined && !(Number.isSafeInteger(seconds) && seconds >= 0 && seconds <= EXPIRY_SECONDS_MAX))
    throw refused(`messageExpiryInterval is ${shown(seconds)}: expected whole seconds from 0 to ${EXPIRY_SECONDS_MAX}`);
  if (!canBeSent(properties)) throw refused('properties contain a value that is invalid in MQTT');
  return { topicName, payload, qos, retain, properties, messageExpiryInterval: seconds };
}

function whyInvalidName(topicName: unknown, limits: TopicLimits): string | undefined {
  if (typeof topicName !== 'string') return 'the topic name must be a string';
  return checkTopicName(topicName, limits)?.why ?? whyUnwanted(topicName);
}

function whyInvalidFilter(topicFilter: string, limits: TopicLimits): string | undefined {
  const target = parseTopicFilter(topicFilter, limits);
  if (target.kind === 'invalid') return target.why;
  if (target.kind !== 'plain') return `prefixes such as $share/ and $replay/ are for clients; consume() reads streams`;
  return whyUnwanted(topicFilter);
}

const whyUnwanted = (text: string): string | undefined =>
  UNWANTED.test(text) ? 'it contains a control character or an unpaired surrogate' : undefined;

/** Formats a value for an error message, truncated to 100 characters. */
function shown(value: unknown): string {
  const text = typeof value === 'string' ? JSON.stringify(value) : inspect(value, { depth: 0 });
  return text.length > 100 ? `${text.slice(0, 100)}…` : text;
}
