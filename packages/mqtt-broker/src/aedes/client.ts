// Our replacement for the aedes Client class. The library's class parses the socket itself, so it cannot represent our
// connections.

import { EventEmitter } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { systemClock } from '@robustmq/stdx/clock';
import type { AedesPublishPacket, Subscription } from 'aedes';
import type { Decision } from '../access/authorizer.js';
import type { ExtendedConnection } from '../connection/aedes-extension-point.js';
import type { ClientObserver } from '../delivery/client-event-callbacks.js';
import type { DeliveredMessage } from '../delivery/in-process-message-types.js';
import { type LinkToSession, NO_PACKET } from '../engine-api/engine-contract.js';
import type { ConnectPacket, PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { isFailure, ReasonCode } from '../protocol/reason-codes.js';
import { asError, callHandler, type Handlers } from './default-handlers.js';
import { asSubscription, fromAedesPublish, fromAedesSubscription, type PublishInput } from './packet-conversion.js';

export type Done = (error?: Error) => void;

/** The members of the aedes instance that its clients use. */
export interface ClientOwner extends Handlers {
  readonly id: string;
  readonly clients: Readonly<Record<string, Client>>;
  /** The longest keep alive in seconds; 0 is no limit. */
  readonly keepaliveLimit: number;
  /** The longest MQTT 3.1 client id, in characters. */
  readonly maxClientsIdLength: number;
  /** Whether the instance has started the broker; otherwise it follows the rules of a host broker. */
  readonly isStandalone: boolean;
  /** Whether the authenticate handler overrides the host's rule for clients without a user name. */
  readonly admitsAnonymous: boolean;
  /** Whether the program has replaced the default handler. */
  hasHandler(name: keyof Handlers): boolean;
  onAllowed(client: Client | undefined, packet: PublishPacket): void;
  onJoined(client: Client): void;
  onLeft(client: Client): void;
  /** Emits an event of the instance. */
  tell(event: string, ...values: readonly unknown[]): void;
  /** Calls every listener; one that throws or rejects is logged. */
  emitOn(emitter: EventEmitter, event: string, values: readonly unknown[]): void;
  /** Wraps a callback of the program so that its failure is logged. */
  guarded(callback: Done | undefined): Done;
  /** Publishes below `$SYS/<id>/`. */
  announce(name: string, payload: string): void;
  numbered(message: DeliveredMessage): AedesPublishPacket;
}

/** The maximum number of calls that are queued until the client is connected. */
const WAITING_MAX = 1000;
/** The MQTT 3 return code of a refused subscription. */
const REFUSED = 128;

interface WillSettings {
  readonly topicName: string;
  readonly delaySeconds: number;
}

interface Waiting {
  readonly act: (link: LinkToSession) => void;
  readonly done: Done;
}

/** One or more subscriptions, or a whole SUBSCRIBE packet. */
export type SubscribeInput =
  | Subscription
  | readonly Subscription[]
  | { readonly subscriptions: readonly Subscription[]; readonly messageId?: number | undefined };
type Filter = string | Pick<Subscription, 'topic'>;
/** One or more filters, or a whole UNSUBSCRIBE packet. */
export type UnsubscribeInput =
  | Filter
  | readonly Filter[]
  | { readonly subscriptions: readonly Filter[] }
  | { readonly unsubscriptions: readonly Filter[]; readonly messageId?: number };

export class Client extends EventEmitter implements ClientObserver {
  readonly broker: ClientOwner;
  readonly conn: Duplex;
  /** The request of a WebSocket. */
  readonly req?: IncomingMessage;
  /** The client's address, from a server factory or from the broker's listener. */
  readonly connDetails: unknown;
  /** Null until CONNECT is accepted by the preConnect handler. */
  id = null as unknown as string; // as the types of aedes have it
  /** The user name, once it is authenticated. */
  declare username?: string | undefined;
  clean = true;
  version = null as unknown as number; // as the types of aedes have it
  connecting = false;
  connected = false;
  connackSent = false;
  closed = false;
  /** Subscriptions by topic filter. */
  readonly subscriptions: Record<string, Subscription> = Object.create(null);
  /** Set until the published handler calls back. The client's next message waits for this promise. */
  publishing: Promise<void> | undefined;
  /** When emptyOutgoingQueue() was called, in milliseconds since 1970. Older messages are not sent. */
  emptiedAtMs = 0;
  /** Why the connection ends, if the socket has failed or a handler has passed an error. */
  failure: Error | undefined;
  /** The topic and delay of the client's will. The payload is not kept, because it is a view of the socket's buffer. */
  willSettings: WillSettings | undefined;
  /** Ends the connection. */
  onClosing: () => void;
  /** Routes deliveries through authorizeForward. Idempotent. */
  installForwardHandler: () => void = () => {};
  /** Applies the access rules of a host broker to subscribe(). */
  maySubscribe: (request: SubscriptionRequest) => Decision | Promise<Decision> = () => 'allow';
  /** Whether `conn` stands in for a socket that the broker owns. */
  hasPlaceholder = false;
  #link: LinkToSession | undefined;
  #waiting: Waiting[] = [];
  /** QoS 1 packets in flight, for the event `ack`. */
  readonly #sent = new Map<number, AedesPublishPacket>();
  /** Callbacks of subscribe(), by their requests. */
  readonly #subscribing = new Map<readonly SubscriptionRequest[], Done>();

  constructor(broker: ClientOwner, conn: Duplex, req?: IncomingMessage) {
    super();
    this.broker = broker;
    this.conn = conn;
    if (req !== undefined) this.req = req;
    this.connDetails = req === undefined ? null : (Reflect.get(req, 'connDetails') ?? null);
    this.onClosing = () => conn.destroy();
    conn.once('error', (error) => {
      this.failure ??= error;
    });
  }

  /** Sends a message to this client alone. Calls back when it is queued. */
  publish(packet: PublishInput, done?: Done): void {
    this.#whenConnected({ act: (link) => link.send(fromAedesPublish(packet)), done: this.broker.guarded(done) });
  }

  subscribe(given: SubscribeInput, callback?: Done): void {
    const done = this.broker.guarded(callback);
    const { subscriptions, messageId = NO_PACKET } =
      'subscriptions' in given ? given : { subscriptions: [given].flat() };
    // the last entry for a filter wins
    const asked = [...new Map(subscriptions.map((one) => [one.topic, one])).values()];
    const act = (link: LinkToSession) => void this.#subscribe(link, { asked, packetId: messageId }, done);
    this.#whenConnected({ act, done: (error) => error && done(error) });
  }

  async #subscribe(
    link: LinkToSession,
    { asked, packetId }: { readonly asked: readonly Subscription[]; readonly packetId: number },
    done: Done,
  ): Promise<void> {
    const { broker } = this;
    try {
      const answers = await Promise.all(
        asked.map((one) =>
          callHandler<[Error | null, (Subscription | null)?], Subscription | null>(
            (callback) => broker.authorizeSubscribe(this, one, callback),
            (error, allowed) => {
              if (error) throw error;
              return allowed ?? null;
            },
          ),
        ),
      );
      const subscriptions = answers.map((one, i) => fromAedesSubscription(one ?? at(asked, i)));
      const decisions = await Promise.all(subscriptions.map((one, i) => answers[i] && this.maySubscribe(one)));
      if (this.closed) return done(new Error('connection closed'));
      const refusals = decisions.map((one) => (one === 'allow' ? undefined : ReasonCode.notAuthorized));
      this.#subscribing.set(subscriptions, done);
      link.onSubscribe({ packetId, subscriptions, properties: undefined }, refusals);
    } catch (error) {
      done(asError(error));
    }
  }

  unsubscribe(given: UnsubscribeInput, done?: Done): void {
    const { filters, messageId: packetId = NO_PACKET } = unsubscribed(given);
    const topicFilters = filters.map((one) => (typeof one === 'string' ? one : one.topic));
    const act = (link: LinkToSession) => link.onUnsubscribe({ packetId, topicFilters, properties: undefined });
    this.#whenConnected({ act, done: this.broker.guarded(done) });
  }

  /** Discards the QoS 1 and 2 messages that are queued for the client. */
  emptyOutgoingQueue(done: () => void = () => {}): void {
    this.emptiedAtMs = systemClock.wallTime();
    this.installForwardHandler();
    done();
  }

  /** Ends the connection. A persistent session remains. */
  close(done: () => void = () => {}): void {
    if (!this.closed) this.onClosing();
    done();
  }

  /** Ends the connection and emits clientError. */
  fail(error: Error): void {
    this.failure ??= error;
    this.close();
  }

  #whenConnected(waiting: Waiting): void {
    const { act, done } = waiting;
    if (this.closed) setImmediate(done, new Error('connection closed'));
    else if (this.connected) {
      assert(this.#link !== undefined, 'a connected client has a session');
      act(this.#link);
      done();
    } else if (this.#waiting.length < WAITING_MAX) this.#waiting.push(waiting);
    else
      setImmediate(done, new Error(`more than ${WAITING_MAX} calls are queued for a client that is not connected yet`));
  }

  /** Delays the client's next message until `handled` is settled. */
  wait(handled: Promise<void>): void {
    const over = handled
      .catch((error: unknown) => this.fail(asError(error)))
      .finally(() => {
        if (this.publishing === over) this.publishing = undefined;
      });
    this.publishing = over;
  }

  // Called by the broker.

  begin({ clientId, cleanStart, protocolVersion, will }: ConnectPacket): void {
    this.willSettings = will && { topicName: will.topicName, delaySeconds: will.properties?.willDelayInterval ?? 0 };
    this.id = clientId;
    this.clean = cleanStart;
    this.version = protocolVersion;
  }

  join(link: LinkToSession, connection: ExtendedConnection): void {
    const { clientId: id, cleanStart: clean, version, username } = connection;
    if (this.id === null) Object.assign(this, { id, clean, version }); // it connected before the instance existed
    if (username !== undefined) this.username ??= username;
    this.#link = link;
    connection.observer = this;
    this.#restoreSubscriptions();
  }

  /** A resumed session brings its subscriptions. */
  #restoreSubscriptions(): void {
    for (const filter of Object.keys(this.subscriptions)) delete this.subscriptions[filter];
    for (const request of this.#link?.subscriptions?.() ?? [])
      this.subscriptions[request.topicFilter] = asSubscription(request, this.version);
  }

  /** CONNACK was written. */
  ready(): void {
    this.#restoreSubscriptions(); // authorizeSubscribe may have removed some subscriptions
    this.connecting = false;
    this.connected = true;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const one of waiting) this.broker.guarded(() => this.#whenConnected(one))();
  }

  end(): void {
    this.closed = true;
    this.connecting = false;
    this.connected = false;
    this.#link = undefined;
    this.#sent.clear();
    if (this.hasPlaceholder) this.conn.destroy();
    const gone = new Error('connection closed');
    const waiting = [...this.#waiting.map(({ done }) => done), ...this.#subscribing.values()];
    this.#waiting = [];
    this.#subscribing.clear();
    for (const done of waiting) setImmediate(done, gone);
  }

  emitFailure(error: Error | undefined): void {
    const failure = this.failure ?? error;
    if (failure === undefined) return;
    this.broker.emitOn(this, 'error', [failure]);
    this.broker.tell(this.id === null ? 'connectionError' : 'clientError', this, failure);
  }

  onPing(): void {
    this.broker.tell('ping', { cmd: 'pingreq', length: 0 }, this);
  }

  onSent(message: DeliveredMessage, packetId: number): void {
    if (message.qos === 1) this.#sent.set(packetId, { ...this.broker.numbered(message), messageId: packetId });
  }

  onAcknowledged(messageId: number, qos: 1 | 2): void {
    const packet =
      qos === 1 ? (this.#sent.get(messageId) ?? { cmd: 'puback', messageId }) : { cmd: 'pubrel', messageId };
    this.#sent.delete(messageId);
    this.broker.tell('ack', packet, this);
  }

  onSubscribed(requests: readonly SubscriptionRequest[], codes: readonly ReasonCode[]): void {
    if (this.closed) return;
    const answers = requests.map((request, i) => {
      const code = at(codes, i);
      const asked = asSubscription(request, this.version);
      return { ...asked, qos: (isFailure(code) ? REFUSED : code) as Subscription['qos'] }; // aedes types omit 128
    });
    for (const one of answers) if (one.qos < REFUSED) this.subscriptions[one.topic] = one;
    this.#subscribing.get(requests)?.();
    this.#subscribing.delete(requests);
    this.broker.tell('subscribe', answers, this);
    this.broker.announce('new/subscribes', JSON.stringify({ clientId: this.id, subs: answers }));
  }

  onUnsubscribed(topicFilters: readonly string[]): void {
    for (const filter of topicFilters) delete this.subscriptions[filter];
    if (topicFilters.length === 0) return;
    this.broker.tell('unsubscribe', topicFilters, this);
    this.broker.announce('new/unsubscribes', JSON.stringify({ clientId: this.id, subs: topicFilters }));
  }
}

function unsubscribed(given: UnsubscribeInput): { readonly filters: readonly Filter[]; readonly messageId?: number } {
  if (typeof given === 'object' && 'unsubscriptions' in given) return { ...given, filters: given.unsubscriptions };
  if (typeof given === 'object' && 'subscriptions' in given) return { filters: given.subscriptions };
  return { filters: [given].flat() };
}
