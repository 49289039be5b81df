// A client as programs for aedes know it: made when its connection comes, with an id from its CONNECT on.

import { EventEmitter } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { AedesOptions, AedesPublishPacket, Subscription } from 'aedes';
import type { ClientObserver } from '../delivery/client-observer.js';
import type { SessionPort } from '../delivery/client-port.js';
import type { DeliveredMessage } from '../delivery/local-message.js';
import { type LinkToSession, NO_PACKET } from '../engine/engine-contract.js';
import type { ConnectPacket, PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { isFailure, ReasonCode } from '../protocol/reason-codes.js';
import { calledBack } from './called-back.js';
import { asSubscription, ofGiven, ofSubscription, type PublishInput } from './packets.js';

type HandlerName =
  | 'preConnect'
  | 'authenticate'
  | 'authorizePublish'
  | 'authorizeSubscribe'
  | 'authorizeForward'
  | 'published';

/** The handlers of aedes 1.x. A program may put others in their place at any time. */
export type Handlers = { [Name in HandlerName]: NonNullable<AedesOptions[Name]> };

/** The broker, as its clients see it. */
export interface ClientOwner extends Handlers {
  readonly id: string;
  /** The longest keep-alive in seconds; 0 is no limit. */
  readonly keepaliveLimit: number;
  /** The longest client id of MQTT 3.1, in characters. */
  readonly maxClientsIdLength: number;
  /** Whether the program says who a client is, with an authenticate handler of its own. */
  readonly vouchesForNames: boolean;
  /** Whether the authorizeForward handler is the program's. */
  readonly seesDeliveries: boolean;
  /** The client may publish this. */
  onAllowed(client: Client, packet: PublishPacket): void;
  /** The client has its session. */
  onJoined(client: Client): void;
  onLeft(client: Client): void;
  /** Tells those who listen to the event; what they throw is a line in the log. */
  tell(event: string, ...values: readonly unknown[]): void;
  /** Tells it as a message below `$SYS/<id>/`. */
  announce(name: string, payload: string): void;
  numbered(message: DeliveredMessage): AedesPublishPacket;
  readonly clients: Readonly<Record<string, Client>>;
}

type Done = (error?: Error) => void;

/** Calls of a program that may wait until the client is connected. */
const WAITING_MAX = 1000;
/** The answer of SUBACK of MQTT 3 to what is refused. */
const REFUSED = 128;

interface WillTerms {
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
  /** Details of the other end of a proxy, as a server factory has found them. */
  readonly connDetails: unknown;
  /** Null until CONNECT is accepted by the preConnect handler. */
  id = null as unknown as string; // as the types of aedes have it
  clean = true;
  version = null as unknown as number; // the same
  connecting = false;
  connected = false;
  connackSent = false;
  closed = false;
  /** Subscriptions by topic filter. */
  readonly subscriptions: Record<string, Subscription> = Object.create(null);
  /** Set while the published handler has not called back: nothing more is read of the client. */
  publishing: Promise<void> | undefined;
  /**
   * When emptyOutgoingQueue() was called, in milliseconds since 1970: messages that waited then are not sent any more.
   */
  emptiedAtMs = 0;
  /** The reason for the end of the connection: the socket has failed, or the program closes it. */
  failure: Error | undefined;
  /** Topic and delay of its will; not its payload, which is a view of the socket's buffer. */
  willTerms: WillTerms | undefined;
  /** Ends the connection. */
  onClosing: () => void;
  #link: LinkToSession | undefined;
  #waiting: Waiting[] = [];
  /** Packets under way at QoS 1 and 2, while somebody listens to acknowledgements. */
  readonly #sent = new Map<number, AedesPublishPacket>();
  /** Callbacks of subscribe(), by what it asked for. */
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

  /** Sends a message to this client alone. Calls back when it is on its way. */
  publish(packet: PublishInput, done: Done = () => {}): void {
    this.#whenConnected({ act: (link) => link.send(ofGiven(packet)), done });
  }

  subscribe(given: SubscribeInput, done: Done = () => {}): void {
    const { subscriptions, messageId = NO_PACKET } =
      'subscriptions' in given ? given : { subscriptions: [given].flat() };
    // of one filter the last one counts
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
          calledBack<[Error | null, (Subscription | null)?], Subscription | null>(
            (callback) => broker.authorizeSubscribe(this, one, callback),
            (error, allowed) => {
              if (error) throw error;
              return allowed ?? null;
            },
          ),
        ),
      );
      const subscriptions = answers.map((one, i) => ofSubscription(one ?? at(asked, i)));
      const refusals = answers.map((one) => (one === null ? ReasonCode.notAuthorized : undefined));
      this.#subscribing.set(subscriptions, done);
      link.onSubscribe({ packetId, subscriptions, properties: undefined }, refusals);
    } catch (error) {
      done(error instanceof Error ? error : new Error(errorMessage(error)));
    }
  }

  unsubscribe(given: UnsubscribeInput, done: Done = () => {}): void {
    const { filters, messageId: packetId = NO_PACKET } = unsubscribed(given);
    const topicFilters = filters.map((one) => (typeof one === 'string' ? one : one.topic));
    const act = (link: LinkToSession) => link.onUnsubscribe({ packetId, topicFilters, properties: undefined });
    this.#whenConnected({ act, done });
  }

  /** Drops the messages of QoS 1 and 2 that wait for the client. */
  emptyOutgoingQueue(done: () => void = () => {}): void {
    this.emptiedAtMs = systemClock.wallTime();
    done();
  }

  /** Ends the connection. The session of a client that does not ask for a clean one stays. */
  close(done: () => void = () => {}): void {
    if (!this.closed) this.onClosing();
    done();
  }

  /** Ends the connection because of an error, which the program hears as clientError. */
  fail(error: Error): void {
    this.failure ??= error;
    this.close();
  }

  #whenConnected(waiting: Waiting): void {
    const { act, done } = waiting;
    if (this.closed) setImmediate(done, new Error('connection closed'));
    else if (this.connected) {
      assert(this.#link !== undefined, 'who is connected has a session');
      act(this.#link);
      done();
    } else if (this.#waiting.length < WAITING_MAX) this.#waiting.push(waiting);
    else setImmediate(done, new Error(`more than ${WAITING_MAX} calls wait for a client that is not connected yet`));
  }

  /** Stops taking messages of the client until `handled` is settled. */
  wait(handled: Promise<void>): void {
    const over = handled
      .catch((error: unknown) => this.fail(error instanceof Error ? error : new Error(errorMessage(error))))
      .finally(() => {
        if (this.publishing === over) this.publishing = undefined;
      });
    this.publishing = over;
  }

  // Called by the broker with news of the client.

  /** Called when the client's CONNECT has come. */
  begin({ clientId, cleanStart, protocolVersion, will }: ConnectPacket): void {
    this.willTerms = will && { topicName: will.topicName, delaySeconds: will.properties?.willDelayInterval ?? 0 };
    this.id = clientId;
    this.clean = cleanStart;
    this.version = protocolVersion;
  }

  join(link: LinkToSession, port: SessionPort): void {
    this.#link = link;
    port.observer = this;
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
    this.#restoreSubscriptions(); // authorizeSubscribe may have ended some
    this.connecting = false;
    this.connected = true;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const one of waiting) this.#whenConnected(one);
  }

  end(): void {
    this.closed = true;
    this.connecting = false;
    this.connected = false;
    this.#link = undefined;
    this.#sent.clear();
    const gone = new Error('connection closed');
    const waiting = [...this.#waiting.map(({ done }) => done), ...this.#subscribing.values()];
    this.#waiting = [];
    this.#subscribing.clear();
    for (const done of waiting) setImmediate(done, gone);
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
      return { ...asked, qos: (isFailure(code) ? REFUSED : code) as Subscription['qos'] }; // no type has 128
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
