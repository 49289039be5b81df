// The requests of one client or embedded broker, from the call to the reply. A RequestLink carries them.
//
//   - A request is sent at most once, after its response topic is subscribed, and never after its timeout.
//   - Requests are sent in the order of the calls.
//   - Only a message on the response topic with the request's random Correlation Data is its reply.
//   - Once a request is sent, only a refusal of its PUBLISH shows that it has not run. Other errors have `next: 'unknown'`.

import { randomBytes, randomUUID } from 'node:crypto';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import { PendingCalls } from '@robustmq/stdx/pending-calls';
import { type ApplicationMessage, shown } from '../../protocol/application-message.js';
import { copyOut } from '../../protocol/boundary-copies.js';
import { MqttError } from '../../protocol/errors.js';
import type { Properties } from '../../protocol/packets.js';
import type { TopicLimits } from '../../protocol/topic-filter.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { checkedRequest } from './checked-request.js';
import type { Reply, RequestOptions } from './request-types.js';

const PENDING_MAX = { requests: 10_000, bytes: 256 * MiB };
/** The most response topics in one SUBSCRIBE or UNSUBSCRIBE, and the number beyond which unused ones are given up. */
const TOPICS_MAX = 100;

/** A connection to a server, or the embedded broker. Only one of subscribe() and unsubscribe() runs at a time. */
export interface RequestLink {
  /** Whether publish() must wait for `onReady` or `onLost`. */
  mustWait(): boolean;
  /** Resolves when every broker forwards the topics, with an error for each one that is refused. */
  subscribe(topics: readonly string[]): Promise<ReadonlyMap<string, MqttError>>;
  unsubscribe(topics: readonly string[]): Promise<void>;
  /** Rejects if the message is refused. May never settle once the link is lost. */
  publish(message: LocalMessage): Promise<void>;
  /** Never rejects. */
  close(): Promise<void>;
}

interface Received {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly properties?: Properties | undefined;
}

export interface LinkEvents {
  onMessage(message: Received): void;
  onReady(): void;
  /** The link has ended, with its subscriptions. */
  onLost(why: MqttError): void;
}

interface RequesterDeps {
  readonly clock: Clock;
  readonly limits: TopicLimits;
  /** Called when a request finds no link. The signal aborts at close(). */
  readonly open: (events: LinkEvents, closed: AbortSignal) => Promise<RequestLink>;
}

interface Pending {
  /** The Correlation Data. */
  readonly id: string;
  readonly message: LocalMessage;
  readonly responseTopic: string;
  readonly deadlineMs: number;
  readonly timer: Timer;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

interface OpenLink {
  readonly link: RequestLink;
  /** The subscribed response topics, oldest first. */
  readonly topics: Set<string>;
  isSubscribing: boolean;
}

export class Requester {
  readonly #deps: RequesterDeps;
  /** Ends each response topic, so that processes with the same login and `replyTo` do not get each other's replies. */
  readonly #ownLevel = `/${randomBytes(12).toString('hex')}`;
  readonly #pending = new Map<string, Pending>();
  readonly #unsent = new Set<Pending>();
  #pendingBytes = 0;
  #open: OpenLink | 'opening' | undefined;
  readonly #calls: PendingCalls;
  readonly #closed = new AbortController();

  constructor(deps: RequesterDeps) {
    this.#deps = deps;
    this.#calls = new PendingCalls(deps.clock);
  }

  async request(given: ApplicationMessage, options: RequestOptions = {}): Promise<Reply> {
    const { clock, limits } = this.#deps;
    if (this.#closed.signal.aborted) throw new MqttError('ENGINE_CLOSED', 'request() was called after close()');
    const { message, responseTopic, timeoutMs } = checkedRequest(given, options, { limits, ownLevel: this.#ownLevel });
    if (this.#pending.size >= PENDING_MAX.requests || this.#pendingBytes + message.payload.length > PENDING_MAX.bytes)
      throw new MqttError(
        'QUOTA_EXCEEDED',
        `at most ${PENDING_MAX.requests} requests and ${PENDING_MAX.bytes / MiB} MiB may wait for replies: await earlier calls of request()`,
      );
    const replied = new Promise<Reply>((resolve, reject) => {
      // After a pause of this process, the replies that have arrived are read first.
      const timer = clock.setTimer(timeoutMs, () => clock.setImmediate(() => this.#timeOut(pending, timeoutMs)));
      const deadlineMs = clock.now() + timeoutMs;
      const pending: Pending = { id: randomUUID(), message, responseTopic, deadlineMs, timer, resolve, reject };
      this.#pending.set(pending.id, pending);
      this.#unsent.add(pending);
      this.#pendingBytes += message.payload.length;
    });
    this.#send();
    return await this.#calls.track(replied);
  }

  /** Fails the pending requests and all later ones. Never rejects. */
  async close(): Promise<void> {
    const open = this.#open;
    const error = new MqttError('ENGINE_CLOSED', 'close() was called before the reply arrived');
    this.#closed.abort(error);
    this.#failAll(error);
    if (typeof open === 'object') await open.link.close();
  }

  #send(): void {
    if (this.#open === undefined && this.#unsent.size > 0) void this.#connect();
    const open = this.#open;
    if (typeof open !== 'object') return;
    for (const pending of this.#unsent) {
      if (open.isSubscribing || open.link.mustWait()) return;
      if (!open.topics.has(pending.responseTopic)) return void this.#subscribe(open);
      const remainingMs = pending.deadlineMs - this.#deps.clock.now();
      if (remainingMs > 0) this.#publish(open.link, pending, Math.ceil(remainingMs / 1000)); // else its timer is due
    }
  }

  #publish(link: RequestLink, pending: Pending, messageExpiryInterval: number): void {
    const { id, message, responseTopic } = pending;
    const properties = { ...message.properties, responseTopic, correlationData: Buffer.from(id, 'latin1') };
    this.#unsent.delete(pending);
    link.publish({ ...message, properties, messageExpiryInterval }).catch((error: unknown) => this.#fail(id, error));
  }

  async #connect(): Promise<void> {
    const { signal } = this.#closed;
    this.#open = 'opening';
    const events: LinkEvents = {
      onMessage: (message) => this.#onMessage(message),
      onReady: () => this.#send(),
      onLost: (why) => this.#failAll(why),
    };
    try {
      const link = await this.#deps.open(events, signal);
      if (this.#open !== 'opening') return await link.close();
      this.#open = { link, topics: new Set(), isSubscribing: false };
    } catch (error) {
      return this.#failAll(error);
    }
    this.#send();
  }

  /** A subscription outlasts its requests, which saves the next one a round trip. */
  async #subscribe(open: OpenLink): Promise<void> {
    const { link, topics } = open;
    const needed = new Set(Array.from(this.#pending.values(), ({ responseTopic }) => responseTopic));
    const missing = [...needed].filter((topic) => !topics.has(topic)).slice(0, TOPICS_MAX);
    const isCrowded = topics.size + missing.length > TOPICS_MAX;
    const unused = isCrowded ? [...topics].filter((topic) => !needed.has(topic)).slice(0, TOPICS_MAX) : [];
    open.isSubscribing = true;
    try {
      for (const topic of unused) topics.delete(topic);
      if (unused.length > 0) await link.unsubscribe(unused);
      const refusals = await link.subscribe(missing);
      if (this.#open !== open) return;
      for (const topic of missing) if (!refusals.has(topic)) topics.add(topic);
      for (const { id, responseTopic } of this.#unsent)
        if (refusals.has(responseTopic)) this.#fail(id, refusals.get(responseTopic));
    } catch (error) {
      if (this.#open === open) for (const { id } of this.#unsent) this.#fail(id, error);
    }
    open.isSubscribing = false;
    this.#send();
  }

  /**
   * The topic counts too, because an automatic subscription can bring the request itself. A rewrite rule may have
   * changed its first levels.
   */
  #onMessage({ topicName, payload, properties }: Received): void {
    if (properties?.correlationData === undefined || !topicName.endsWith(this.#ownLevel)) return;
    const { messageExpiryInterval: _expiry, subscriptionIdentifiers: _identifiers, ...own } = properties;
    this.#remove(properties.correlationData.toString('latin1'))?.resolve({
      payload: copyOut.bytes(payload),
      properties: copyOut.properties(own) ?? {},
    });
  }

  #timeOut(pending: Pending, timeoutMs: number): void {
    const what = `no reply to the request to ${shown(pending.message.topicName)} within ${timeoutMs} ms`;
    const why = this.#unsent.has(pending)
      ? 'it was not sent, because the broker is unreachable or slow'
      : `it may have run, or may still run. Check that a responder gets it, returns its Correlation Data, and may publish to ${shown(pending.responseTopic)}`;
    this.#fail(pending.id, new MqttError('REQUEST_TIMEOUT', `${what}: ${why}`));
  }

  /** A reply that is published while there is no link is lost, so the sent requests do not wait for the next one. */
  #failAll(error: unknown): void {
    this.#open = undefined;
    const ofSent = withUnknownOutcome(error, `${errorMessage(error)}; the request may have run, or may still run`);
    for (const pending of this.#pending.values()) this.#fail(pending.id, this.#unsent.has(pending) ? error : ofSent);
  }

  #fail(id: string, error: unknown): void {
    this.#remove(id)?.reject(error);
  }

  /** Returns undefined if the request has ended, so only its first outcome counts. */
  #remove(id: string): Pending | undefined {
    const pending = this.#pending.get(id);
    if (pending === undefined) return undefined;
    this.#pending.delete(id);
    this.#unsent.delete(pending);
    this.#pendingBytes -= pending.message.payload.length;
    pending.timer.cancel();
    return pending;
  }
}
