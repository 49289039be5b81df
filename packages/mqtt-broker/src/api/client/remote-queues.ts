// Joins workers to the queues of a server. A worker's membership in a queue is one connection with a clean session,
// whose Receive Maximum is the worker's concurrency. The connection never stops reading from its socket, so it sees the
// responses to its pings however long the jobs take.

import { randomBytes, randomUUID } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { WIRE_LIMITS } from '../../protocol/application-message.js';
import { MqttError } from '../../protocol/errors.js';
import type { ConnackPacket, PublishPacket, SubscriptionAckPacket } from '../../protocol/packets.js';
import { isFailure } from '../../protocol/reason-codes.js';
import { parseTopicFilter } from '../../protocol/topic-filter.js';
import {
  hasUserProperty,
  JOB_PROPERTIES,
  MAX_INFLIGHT,
  userProperty,
  WORKER_CODES,
  WORKER_PROPERTY,
} from '../../protocol/worker-protocol.js';
import type { Rejection } from '../../sessions/delivery/delivery-interfaces.js';
import type { JobRunner } from '../workers/job-runner.js';
import type { Membership, QueueHost, QueueName } from '../workers/worker.js';
import type { RenewalEvents } from './renew-login.js';
import { PING_SECONDS, refusal, type ServerConnection, type ServerConnector } from './server-connector.js';

/** The warning for a renewed token that expires no later than the old one. */
const TOKEN_NOT_RENEWED =
  "the renewal of a worker's token has gained no time, and its expiry aborts the running jobs: let the password function fetch a new token a minute before the cached one expires";

interface RemoteQueuesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly connector: ServerConnector;
}

export class RemoteQueues implements QueueHost {
  readonly #connector: ServerConnector;
  readonly #logger: Logger;
  readonly #rateLimitedLog: RateLimitedLog;
  #hasWarnedOfExpiry = false;
  /**
   * The client id of each worker, keyed by the worker's own QueueName object. A worker keeps its id, so that it takes
   * over a connection whose end the server has not noticed.
   */
  readonly #clientIds = new WeakMap<QueueName, string>();

  constructor({ clock, logger, connector }: RemoteQueuesDeps) {
    this.#connector = connector;
    this.#logger = logger;
    this.#rateLimitedLog = new RateLimitedLog(clock, logger, { level: 'warn' });
  }

  /** An operator declares the queue, so this only checks its name. Errors: INVALID_OPTION. */
  async declare({ queue }: { readonly queue: QueueName }): Promise<void> {
    const target = parseTopicFilter(subscriptionOf(queue), WIRE_LIMITS);
    if (target.kind === 'shared' && target.group === queue.group) return;
    const why = target.kind === 'invalid' ? target.why : 'pass a name without a slash';
    throw new MqttError(
      'INVALID_OPTION',
      `work(${JSON.stringify(queue.group)}, ${JSON.stringify(queue.filter)}): ${why}`,
    );
  }

  join(queue: QueueName, runner: JobRunner, onCreated: (membership: Membership) => void): Promise<void> {
    const membership = new RemoteMembership(queue, runner, this.#rateLimitedLog);
    onCreated(membership);
    const clientId = this.#clientIds.get(queue) ?? `worker-${randomBytes(8).toString('hex')}`;
    this.#clientIds.set(queue, clientId);
    // A refused subscription leaves nothing to take over, and retries under one id would be banned for flapping.
    const onRefused = () => this.#clientIds.delete(queue);
    return membership.join(this.#connector, { clientId, renewal: this.#renewalEventsOf(queue), onRefused });
  }

  #renewalEventsOf({ group }: QueueName): RenewalEvents {
    return {
      onFailure: (error) =>
        this.#rateLimitedLog.log({ queue: group }, `the worker's login was not renewed: ${errorMessage(error)}`),
      onExpiring: () => {
        if (!this.#hasWarnedOfExpiry) this.#logger.warn({ queue: group }, TOKEN_NOT_RENEWED);
        this.#hasWarnedOfExpiry = true;
      },
    };
  }
}

const subscriptionOf = ({ group, filter }: QueueName): string => `$share/${group}/${filter}`;

interface JoinOptions {
  readonly clientId: string;
  readonly renewal: RenewalEvents;
  /** Called if the server refuses the subscription. */
  readonly onRefused: () => void;
}

class RemoteMembership implements Membership {
  #onEnded = (_reason: MqttError): void => {};
  readonly ended = new Promise<MqttError>((resolve) => {
    this.#onEnded = resolve;
  });
  readonly #queue: QueueName;
  readonly #runner: JobRunner;
  readonly #rateLimitedLog: RateLimitedLog;
  readonly #connecting = new AbortController();
  #connection: ServerConnection | undefined;
  #state: 'joining' | 'member' | 'leaving' | 'ended' = 'joining';

  constructor(queue: QueueName, runner: JobRunner, log: RateLimitedLog) {
    this.#queue = queue;
    this.#runner = runner;
    this.#rateLimitedLog = log;
  }

  async join(connector: ServerConnector, { clientId, renewal, onRefused }: JoinOptions): Promise<void> {
    const { concurrency } = this.#runner;
    const { connection } = await connector.open({
      clientId,
      properties: { receiveMaximum: concurrency, userProperties: [WORKER_PROPERTY] },
      pingSeconds: PING_SECONDS,
      signal: this.#connecting.signal,
      checkConnack,
      renewal,
      events: {
        onPublish: (packet) => this.#onJob(packet),
        onPuback: () => {},
        onClosed: (why) => this.#onClosed(why),
      },
    });
    this.#connection = connection;
    if (this.#state === 'ended') connection.close('the worker was closed');
    const topicFilter = subscriptionOf(this.#queue);
    const suback = await connection.subscribe([
      { topicFilter, qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 },
    ]);
    if (suback.reasonCodes.some(isFailure)) onRefused();
    this.#checkSuback(suback);
    if (this.#state === 'joining') this.#state = 'member';
    const limit = Number(userProperty(suback.properties, MAX_INFLIGHT));
    if (limit < concurrency)
      this.#rateLimitedLog.log(
        { queue: this.#queue.group },
        `the worker runs only ${limit} jobs at once, although its concurrency is ${concurrency}: raise the queue's max_inflight`,
      );
  }

  leave(): void {
    // A lost connection ends the membership by itself.
    if (this.#state === 'member') this.#connection?.unsubscribe([subscriptionOf(this.#queue)]).catch(() => {});
    if (this.#state !== 'ended') this.#state = 'leaving';
  }

  /** Aborts the running jobs before it disconnects, so that a handler is signalled before its job is redelivered. */
  evict(_cause: unknown, text: string): void {
    if (this.#state === 'ended') return;
    const reason = this.#abort(text);
    if (this.#connection === undefined) this.#connecting.abort(reason);
    void Promise.resolve(this.#connection?.closeGracefully(text)).then(() => this.#onEnded(reason));
  }

  #onClosed({ message }: MqttError): void {
    if (this.#state !== 'ended') this.#onEnded(this.#abort(message));
  }

  #abort(text: string): MqttError {
    const reason = new MqttError('CONNECTION_CLOSED', `the worker has left its queue: ${text}`);
    this.#state = 'ended';
    this.#runner.abort(reason);
    return reason;
  }

  #checkSuback({ reasonCodes: [code], properties }: SubscriptionAckPacket): void {
    assert(code !== undefined, 'a SUBACK has a reason code');
    const why = properties?.reasonString ?? `the server refused the queue ${this.#queue.group}`;
    if (code === WORKER_CODES.undeclared) throw new MqttError('QUEUE_NOT_FOUND', why);
    if (code === WORKER_CODES.conflict) throw new MqttError('QUEUE_CONFLICT', why);
    if (isFailure(code)) throw refusal(`the worker of the queue ${this.#queue.group}`, code, properties);
  }

  /** A job that arrives while the worker leaves returns to the queue with the connection's end. */
  #onJob({ topicName, payload, qos, packetId, properties }: PublishPacket): void {
    if (this.#state === 'leaving' || this.#state === 'ended') return;
    if (qos === 0 && this.#runner.isCongested) {
      this.#rateLimitedLog.log(
        { queue: this.#queue.group },
        'the worker is too slow, and drops QoS 0 messages: publish at QoS 1',
      );
      return;
    }
    const { userProperties: all = [], messageExpiryInterval: _, correlationData, ...others } = properties ?? {};
    // At QoS 1, the server has appended JOB_PROPERTIES to the publisher's user properties.
    const publisherPropertyCount = qos === 0 ? all.length : all.length - JOB_PROPERTIES.length;
    const jobValues = all.slice(publisherPropertyCount).map(([, value]) => value);
    // In the order of JOB_PROPERTIES. The defaults are for QoS 0, which has none of them.
    const [id = randomUUID(), attempt = 1, timeoutMs = 0] = jobValues;
    const publisherProperties = {
      ...others,
      ...(correlationData && { correlationData: Buffer.from(correlationData) }),
      ...(publisherPropertyCount > 0 && { userProperties: all.slice(0, publisherPropertyCount) }),
    };
    this.#runner.add({
      message: {
        topicName,
        payload: Buffer.from(payload), // it is a view of the socket's buffer
        qos: qos === 0 ? 0 : 1,
        properties: Object.keys(publisherProperties).length > 0 ? publisherProperties : undefined,
        publisherId: '', // unknown: a PUBLISH packet does not name its publisher
      },
      id,
      attempt: Number(attempt),
      timeoutMs: Number(timeoutMs),
      onDone: (rejection) => qos > 0 && this.#acknowledge(packetId, rejection),
    });
  }

  /** `rejection.handler` is the way in which the handler failed: `retryable` or `permanent`. */
  #acknowledge(packetId: number, rejection: Rejection | undefined): void {
    if (rejection === undefined) this.#connection?.acknowledge(packetId);
    else this.#connection?.reject(packetId, WORKER_CODES[rejection.handler ?? 'retryable'], rejection.text);
  }
}

/**
 * Refuses a server without the worker protocol. It would send jobs before its SUBACK, and count each returned job as a
 * failed attempt.
 */
function checkConnack({ properties }: ConnackPacket): void {
  if (hasUserProperty(properties, WORKER_PROPERTY)) return;
  throw new MqttError(
    'UNSUPPORTED_PROTOCOL_VERSION',
    'the server does not support work(): upgrade it to a current RobustMQ, or use a stock MQTT client',
  );
}
