// Carries a client's requests and their replies on one connection with a clean session. It is not the Publisher's, which
// resends messages, and whose backlog would use up the time of a request.

import { randomBytes } from 'node:crypto';
import type { Backoff } from '@robustmq/stdx/backoff';
import type { Clock } from '@robustmq/stdx/clock';
import { withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { UnmatchedJobLog } from '../../limits/unmatched-job-log.js';
import { shown } from '../../protocol/application-message.js';
import type { MqttError } from '../../protocol/errors.js';
import type { Properties, PublishPacket } from '../../protocol/packets.js';
import { isFailure, ReasonCode } from '../../protocol/reason-codes.js';
import { PUBLISHER_PROPERTY } from '../../protocol/worker-protocol.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import type { LinkEvents, RequestLink } from '../requests/requester.js';
import {
  leavesOutcomeUnknown,
  nextPacketId,
  STALL_MS_MAX,
  tooLarge,
  windowOf,
  wirePacketOf,
} from './publish-packets.js';
import { reconnect } from './reconnect.js';
import { PING_SECONDS, refusal, type ServerConnection, type ServerConnector } from './server-connector.js';

/** Retain Handling 2 asks for no retained messages. */
const SUBSCRIPTION = { qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 2 } as const;

interface RequestConnectionDeps {
  readonly clock: Clock;
  readonly connector: ServerConnector;
  readonly delays: () => Backoff;
  readonly unmatchedJobs: UnmatchedJobLog;
}

interface Inflight {
  readonly message: Omit<LocalMessage, 'payload'>;
  readonly settle: (refusal?: MqttError) => void;
}

/** Errors: those of reconnect(). */
export function openRequestConnection(
  deps: RequestConnectionDeps,
  events: LinkEvents,
  closed: AbortSignal,
): Promise<RequestLink> {
  const clientId = `requester-${randomBytes(8).toString('hex')}`;
  // The signal of an attempt ends its socket, but an open connection closes gracefully.
  const open = (): Promise<RequestLink> => {
    const attempt = new AbortController();
    const forget = onAbort(closed, () => attempt.abort(closed.reason));
    return new RequestConnection(deps, events).open(clientId, attempt.signal).finally(forget);
  };
  return reconnect(open, deps, closed);
}

class RequestConnection {
  readonly #deps: RequestConnectionDeps;
  readonly #events: LinkEvents;
  readonly #inflight = new Map<number, Inflight>();
  #lastPacketId = 0;
  /** Since when the requests in flight have waited for an acknowledgement. */
  #progressAtMs = 0;
  #connection: ServerConnection | undefined;

  constructor(deps: RequestConnectionDeps, events: LinkEvents) {
    this.#deps = deps;
    this.#events = events;
  }

  async open(clientId: string, signal: AbortSignal): Promise<RequestLink> {
    const { connection, connack } = await this.#deps.connector.open({
      clientId,
      pingSeconds: PING_SECONDS,
      properties: { userProperties: [PUBLISHER_PROPERTY] },
      signal,
      events: {
        onPublish: (packet) => this.#onPublish(packet),
        onPuback: (packetId, reasonCode, properties) => this.#onPuback(packetId, reasonCode, properties),
        onClosed: (why) => this.#connection && this.#events.onLost(why),
      },
    });
    connection.assertOpen();
    connection.onDrain = () => this.#events.onReady();
    this.#connection = connection;
    const window = windowOf(connack);
    return {
      mustWait: () => this.#mustWait(connection, window),
      subscribe: (topics) => subscribe(connection, topics),
      unsubscribe: (topics) => connection.unsubscribe(topics),
      publish: (message) => this.#publish(connection, message),
      close: () => connection.closeGracefully('the client was closed'),
    };
  }

  /** A server that answers pings may still acknowledge nothing. Its connection is closed, so that another is tried. */
  #mustWait(connection: ServerConnection, window: number): boolean {
    if (this.#inflight.size > 0 && this.#deps.clock.now() - this.#progressAtMs > STALL_MS_MAX)
      connection.close(`the server acknowledged nothing for ${STALL_MS_MAX / 1000} seconds`);
    return !connection.isOpen || connection.isFull || this.#inflight.size >= window;
  }

  #publish(connection: ServerConnection, { payload, ...message }: LocalMessage): Promise<void> {
    if (message.qos === 0) this.#deps.unmatchedJobs.onQoS0(message);
    else this.#lastPacketId = nextPacketId(this.#lastPacketId, this.#inflight);
    const packetId = message.qos === 0 ? 0 : this.#lastPacketId;
    const packet = { ...wirePacketOf({ ...message, payload }), packetId };
    if (connection.publish(packet, connection.packetBytesMax) === 'too large')
      return Promise.reject(tooLarge(connection));
    if (packetId === 0) return Promise.resolve();
    if (this.#inflight.size === 0) this.#progressAtMs = this.#deps.clock.now();
    return new Promise((resolve, reject) => {
      const settle = (error?: MqttError): void => (error === undefined ? resolve() : reject(error));
      this.#inflight.set(packetId, { message, settle });
    });
  }

  #onPuback(packetId: number, reasonCode: ReasonCode, properties: Properties | undefined): void {
    const inflight = this.#inflight.get(packetId);
    if (inflight === undefined) return;
    this.#inflight.delete(packetId);
    this.#progressAtMs = this.#deps.clock.now();
    const { message, settle } = inflight;
    if (reasonCode === ReasonCode.noMatchingSubscribers) this.#deps.unmatchedJobs.warn(message);
    if (isFailure(reasonCode)) {
      const error = refusal(`the request to ${shown(message.topicName)}`, reasonCode, properties);
      settle(leavesOutcomeUnknown(reasonCode, properties) ? withUnknownOutcome(error) : error);
    } else settle();
    this.#events.onReady();
  }

  #onPublish(packet: PublishPacket): void {
    if (packet.qos === 1) this.#connection?.acknowledge(packet.packetId);
    this.#events.onMessage(packet);
  }
}

async function subscribe(connection: ServerConnection, topics: readonly string[]): Promise<Map<string, MqttError>> {
  const suback = await connection.subscribe(topics.map((topicFilter) => ({ ...SUBSCRIPTION, topicFilter })));
  const refusals = new Map<string, MqttError>();
  for (const [i, topic] of topics.entries()) {
    const code = suback.reasonCodes[i] ?? ReasonCode.unspecifiedError;
    const what = `the subscription to the response topic ${shown(topic)}, which the option replyTo sets`;
    // A SUBACK has one Reason String for all of its topics.
    if (isFailure(code)) refusals.set(topic, refusal(what, code, topics.length === 1 ? suback.properties : undefined));
  }
  return refusals;
}
