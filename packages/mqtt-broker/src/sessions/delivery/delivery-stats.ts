import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ClientIdentity } from '../../access/authorizer.js';
import { clientKind } from '../../access/client-kinds.js';
import type { EventLog } from '../../diagnostics/event-log.js';
import type { PacketTraces } from '../../diagnostics/packet-traces.js';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { BurstRefusal } from '../../network/buffers/qos0-burst-limit.js';
import type { Message } from '../../protocol/message.js';
import type { Encoding } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import { PublishFrame } from '../../protocol/publish-frame.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { DiscardRecorder } from '../../storage/losses/discard-recorder.js';

/**
 * Why a message was not delivered:
 *   - congested: QoS 0 for a client whose socket is too slow.
 *   - queueFull: QoS 1 or 2 for a clean session whose queue is full.
 *   - tooLarge: larger than the client's Maximum Packet Size [MQTT-3.1.2-25], or impossible to encode.
 *   - expired: the message expired before delivery.
 *   - hook: the application's onDeliver hook blocked the message.
 *   - revoked: the subscriber lost read permission while the message was pending. For a will or a delayed message, it
 *     can also mean that the publisher lost write permission before the message was due.
 */
export type DropReason = 'congested' | 'queueFull' | 'tooLarge' | 'expired' | 'hook' | 'revoked';

export interface DroppedMessage {
  /** The intended recipient: a client id, or the filter of a share group. */
  readonly client?: string | undefined;
  readonly topic?: string | undefined;
}

interface OmittedCopy {
  /** The client id, or what else the copy was for. */
  readonly client: string;
  readonly topic: string;
  readonly qos: QoS;
  /** Whether a share group has assigned the message. */
  readonly isForGroup?: boolean;
}

const UNENCODABLE = 'a copy of the message could not be encoded';

interface DeliveryStatsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limitReporter: LimitViolationReporter;
  readonly events: EventLog;
  readonly traces: PacketTraces;
  readonly discards: Pick<DiscardRecorder, 'record'>;
  /** Called when a session skips a stored message that its client may not read. */
  readonly onUnreadable: (client: ClientIdentity, topicName: string, at: StoredAt) => void;
  /** Like `onUnreadable`, for a stored message that was not queued. */
  readonly onUnreadableLive?: (client: ClientIdentity, message: Message) => void;
}

/** Delivery counters. They are plain numbers because the hot path increments them. */
export class DeliveryStats {
  delivered = 0;
  /** Payload bytes of `delivered`. */
  deliveredBytes = 0;
  readonly dropped: Record<DropReason, number> = {
    congested: 0,
    queueFull: 0,
    tooLarge: 0,
    expired: 0,
    hook: 0,
    revoked: 0,
  };
  /** The `congested` drops of each bridge by client id, and how many of them had the retain flag. */
  readonly droppedForBridges = new Map<string, { readonly messages: number; readonly retained: number }>();
  /** Messages sent by replays, both historical and live. */
  replayed = 0;
  /** Acks that matched nothing in flight. */
  strayAcks = 0;
  readonly traces: PacketTraces;
  readonly onUnreadable: DeliveryStatsDeps['onUnreadable'];
  readonly onUnreadableLive: DeliveryStatsDeps['onUnreadableLive'];
  readonly discards: DeliveryStatsDeps['discards'];
  readonly #limitReporter: LimitViolationReporter;
  readonly #events: EventLog;
  readonly #errors: RateLimitedLog;

  constructor({
    clock,
    logger,
    limitReporter,
    events,
    traces,
    discards,
    onUnreadable,
    onUnreadableLive,
  }: DeliveryStatsDeps) {
    this.discards = discards;
    this.onUnreadable = onUnreadable;
    this.onUnreadableLive = onUnreadableLive;
    this.#limitReporter = limitReporter;
    this.#events = events;
    this.#errors = new RateLimitedLog(clock, logger, { level: 'error' });
    this.traces = traces;
  }

  /** Counts a message sent to `clients` clients. A negative number reverses an earlier count. */
  onDelivered(payloadBytes: number, clients = 1): void {
    this.delivered += clients;
    this.deliveredBytes += payloadBytes * clients;
  }

  /** Counts messages that matched a session but were not delivered. Pass `client` and `topic` if they are known. */
  drop(reason: DropReason, { client, topic }: DroppedMessage, count = 1): void {
    this.dropped[reason] += count;
    this.#events.add('dropped', { client, topic, reason }, count);
  }

  /** Counts a copy that exceeds its client's Maximum Packet Size [MQTT-3.1.2-25], or that cannot be encoded at all. */
  onTooLarge(encoding: Encoding, { client, topic, qos, isForGroup }: OmittedCopy): void {
    const isEncoded = encoding instanceof PublishFrame;
    if (!isEncoded)
      this.#errors.log(
        { clientId: client, topic, err: encoding },
        'a copy of a message cannot be encoded, and is omitted; other receivers still get theirs',
      );
    if (isForGroup) return; // the group counts it, unless another member takes the message
    this.drop('tooLarge', { client, topic });
    if (qos > 0)
      this.discards.record({ queue: client, cause: 'tooLarge', ...(!isEncoded && { details: UNENCODABLE }) });
  }

  /** Counts messages that are deleted from a queue because a permission was revoked. */
  onRevoked(queue: string, message: DroppedMessage, count = 1): void {
    this.drop('revoked', message, count);
    this.discards.record({ queue, cause: 'revoked', messages: count });
  }

  /** Counts a QoS 1 or 2 message that a suspended subscription misses. */
  onSuspended(client: string, topic: string): void {
    const details = 'an access rule has suspended the subscription';
    this.drop('revoked', { client, topic });
    this.discards.record({ queue: client, cause: 'revoked', details, isOngoing: true });
  }

  /**
   * Counts a QoS 0 message dropped for a slow client. `limit` is undefined if no single limit is known to be the cause.
   */
  onCongested(limit: BurstRefusal | undefined, message: DroppedMessage, retain = false): void {
    this.drop('congested', message);
    if (message.client !== undefined && clientKind(message.client).name === 'bridge') {
      const { messages = 0, retained = 0 } = this.droppedForBridges.get(message.client) ?? {};
      this.droppedForBridges.set(message.client, { messages: messages + 1, retained: retained + Number(retain) });
    }
    this.#limitReporter.report(limit ?? 'burst', () => ({ clientId: message.client, topic: message.topic }));
  }

  /** Counts a message dropped because a client, group or node queue is full. `who` supplies the log fields. */
  onQueueFull(limit: 'queue' | 'node_queue', message: DroppedMessage, who: () => object): void {
    this.drop('queueFull', message);
    if (message.client !== undefined) this.discards.record({ queue: message.client, cause: 'queueFull' });
    this.#limitReporter.report(limit, who);
  }
}
