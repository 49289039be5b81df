// The class Aedes of aedes 1.x on this broker: a program imports it from here in the place of `aedes`, and keeps its
// messages on disk with the option `directory`.

import { randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { systemClock, type Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { AedesPublishPacket } from 'aedes';
import { tell } from './access/foreign-code.js';
import { calledBack } from './aedes/called-back.js';
import { Client, type ClientOwner, type Handlers } from './aedes/client.js';
import { controlFor } from './aedes/connecting-client.js';
import type { AedesEvents } from './aedes/events.js';
import { hooksFor } from './aedes/handler-hooks.js';
import { asMessage, ofGiven, type PublishInput } from './aedes/packets.js';
import { peerOfRequest } from './aedes/peer-of-request.js';
import { PendingWills } from './aedes/pending-wills.js';
import { openPlace } from './aedes-cluster.js';
import { type AedesOptions, brokerOptionsOf, DEFAULTS, ignoredOptions, STANDARD_HANDLERS } from './aedes-options.js';
import type { Broker } from './broker.js';
import type { ClusterPlace } from './cluster/other-brokers.js';
import { ClientStream } from './connection/aedes/client-stream.js';
import { createBroker } from './create-broker.js';
import type { DeliveredMessage } from './delivery/local-message.js';
import { loggerOf, standardLog } from './program-log.js';
import { MqttError } from './protocol/errors.js';
import type { PublishPacket } from './protocol/packets.js';
import { transportOf } from './transport/own-stream.js';
import type { PeerAddress } from './transport/transport.js';

export type {
  AedesPublishPacket,
  AuthenticateError,
  ConnackPacket,
  Connection,
  ConnectPacket,
  PingreqPacket,
  PublishPacket,
  PubrelPacket,
  SubscribePacket,
  Subscription,
  Subscriptions,
  UnsubscribePacket,
} from 'aedes';
export type { Client, SubscribeInput, UnsubscribeInput } from './aedes/client.js';
export { type AedesEvents, AuthErrorCode } from './aedes/events.js';
export type { PublishInput } from './aedes/packets.js';
export type { AedesCluster } from './aedes-cluster.js';
export type { AedesOptions } from './aedes-options.js';

const AEDES_VERSION = '1.2.0';

type Done = (error?: Error) => void;
type Deliver = (packet: AedesPublishPacket, done: () => void) => void;

export class Aedes extends EventEmitter<AedesEvents> implements ClientOwner {
  readonly id: string;
  /** The version of aedes whose API this class has. */
  readonly version: string = AEDES_VERSION;
  readonly keepaliveLimit: number;
  readonly maxClientsIdLength: number;
  preConnect: Handlers['preConnect'];
  authenticate: Handlers['authenticate'];
  authorizePublish: Handlers['authorizePublish'];
  authorizeSubscribe: Handlers['authorizeSubscribe'];
  authorizeForward: Handlers['authorizeForward'];
  /** Clients that are connected, by id. */
  readonly clients: Record<string, Client> = Object.create(null);
  connectedClients = 0;
  /**
   * When a heartbeat was last heard here, by id of its broker, in milliseconds since 1970. Other programs of a cluster
   * keep theirs to themselves: `broker.cluster` has their numbers.
   */
  readonly brokers: Record<string, number> = Object.create(null);
  /** True until listen() has resolved, and from close() on. */
  closed = true;
  /** The number of messages that were numbered. */
  counter = 0;
  readonly #options: AedesOptions;
  readonly #logger: Logger;
  /** Clients by the address object of their connection: each connection has its own. */
  readonly #byPeer = new WeakMap<PeerAddress, Client>();
  readonly #subscribed = new Map<Deliver, Map<string, () => void>>();
  readonly #wills = new PendingWills();
  #published: Handlers['published'];
  #broker: Broker | undefined;
  #place: Awaited<ReturnType<typeof openPlace>> | undefined;
  /** Events of any name. */
  readonly #events = this as unknown as EventEmitter; // of which this is a narrower type
  #stopHearing: (() => void) | undefined;
  #heartbeat: Timer | undefined;

  constructor(options: AedesOptions = {}) {
    super();
    this.#options = options;
    this.#logger = options.logger === undefined ? standardLog() : loggerOf(options.logger);
    this.id = options.id ?? randomUUID();
    this.keepaliveLimit = options.keepaliveLimit ?? DEFAULTS.keepaliveLimit;
    this.maxClientsIdLength = options.maxClientsIdLength ?? DEFAULTS.maxClientsIdLength;
    const handlers = { ...STANDARD_HANDLERS, ...given(options, Object.keys(STANDARD_HANDLERS)) };
    this.preConnect = handlers.preConnect;
    this.authenticate = handlers.authenticate;
    this.authorizePublish = handlers.authorizePublish;
    this.authorizeSubscribe = handlers.authorizeSubscribe;
    this.authorizeForward = handlers.authorizeForward;
    this.#published = handlers.published;
    this.#events.on('newListener', (event) => {
      if (event === 'publish') this.#hearMessages();
    });
  }

  /** Resolves when the broker takes clients. Errors: those of createBroker(). */
  static async createBroker(options?: AedesOptions): Promise<Aedes> {
    const aedes = new Aedes(options);
    await aedes.listen();
    return aedes;
  }

  /** Errors: those of createBroker(). */
  async listen(): Promise<void> {
    const options = this.#options;
    const ignored = ignoredOptions(options);
    if (ignored !== undefined) this.#logger.warn(ignored);
    const { cluster: asked } = options;
    this.#place = asked && (await openPlace(asked, (error) => this.#onLost(error)));
    try {
      this.#broker = await this.#open(this.#place);
    } catch (error) {
      await this.#place?.network[Symbol.asyncDispose]();
      throw error;
    }
    this.closed = false;
    if (this.#published !== STANDARD_HANDLERS.published || this.listenerCount('publish') > 0) this.#hearMessages();
    this.#broker.subscribe('$SYS/+/heartbeat', ({ payload }) => {
      this.brokers[payload.toString()] = systemClock.wallTime();
    });
    this.#beatLater();
    await this.#announce('birth', this.id);
  }

  #open(cluster: ClusterPlace | undefined): Promise<Broker> {
    const options = this.#options;
    const find = (peer: PeerAddress) => this.#byPeer.get(peer);
    return createBroker({
      ...brokerOptionsOf(options),
      hooks: hooksFor(this, find, this.#wills),
      newClientId: options.newClientId ?? (() => `aedes_${randomUUID()}`),
      control: (registry) => controlFor(registry, this, (peer) => find(peer) ?? this.#newClient(peer)),
      ...(cluster && { cluster }),
    });
  }

  /** Closes the broker, because the others have taken it off their list: they did not hear it. */
  #onLost(error: unknown): void {
    const text = 'the other programs of the cluster go on without this one, which closes: start it again';
    this.#logger.error({ error: errorMessage(error) }, text);
    this.close();
  }

  #beatLater(): void {
    const { heartbeatInterval = DEFAULTS.heartbeatInterval } = this.#options;
    this.#heartbeat = systemClock.setTimer(heartbeatInterval, () => {
      this.announce('heartbeat', this.id);
      this.#wills.expire(systemClock.now());
      this.#beatLater();
    });
  }

  /** The broker behind this, with what aedes has no name for: streams, numbers, addresses. */
  get broker(): Broker {
    if (this.#broker === undefined)
      throw new MqttError('ENGINE_CLOSED', 'listen() has not resolved: there is no broker yet');
    return this.#broker;
  }

  /** Serves a client on a stream: `createServer(aedes.handle)`. A WebSocket comes with its request. */
  readonly handle = (stream: Duplex, request?: IncomingMessage): Client => {
    const client = new Client(this, stream, request);
    if (this.#broker === undefined || this.closed) {
      client.end();
      stream.destroy();
      return client;
    }
    const transport = transportOf(stream, peerOfRequest(request));
    this.#byPeer.set(transport.peer, client);
    this.#broker.accept(transport);
    stream.resume(); // who has looked at its first bytes may have paused it
    return client;
  };

  /** Makes the client of a connection to a listener of this broker. */
  #newClient(peer: PeerAddress): Client {
    const stream = Object.assign(new ClientStream(() => {}), { remoteAddress: peer.address, remotePort: peer.port });
    const client = new Client(this, stream);
    this.#byPeer.set(peer, client);
    return client;
  }

  publish(packet: PublishInput, done?: Done): void;
  publish(packet: PublishInput, client: Client | null, done?: Done): void;
  publish(packet: PublishInput, second?: Client | Done | null, third?: Done): void {
    const done = (typeof second === 'function' ? second : third) ?? (() => {});
    const client = typeof second === 'function' ? null : (second ?? null);
    this.#publish(packet, client).then(
      () => done(),
      (error: unknown) => done(error instanceof Error ? error : new Error(errorMessage(error))),
    );
  }

  async #publish(packet: PublishInput, client: Client | null): Promise<void> {
    const message = ofGiven(packet);
    await this.broker.publish(message);
    await this.#onPublished({ ...message, properties: message.properties, publisherId: client?.id }, client);
  }

  /** Calls `deliver` with every message that matches. `callback` is called when that begins. */
  subscribe(topic: string, deliver: Deliver, callback: Done = () => {}): void {
    const filters = this.#subscribed.get(deliver) ?? new Map<string, () => void>();
    try {
      const end = this.broker.subscribe(topic, (message) => deliver(this.numbered(message), () => {}));
      filters.get(topic)?.();
      filters.set(topic, end);
      this.#subscribed.set(deliver, filters);
    } catch (error) {
      callback(error instanceof Error ? error : new Error(errorMessage(error)));
      return;
    }
    callback();
  }

  unsubscribe(topic: string, deliver: Deliver, callback: Done = () => {}): void {
    const filters = this.#subscribed.get(deliver);
    filters?.get(topic)?.();
    filters?.delete(topic);
    if (filters?.size === 0) this.#subscribed.delete(deliver);
    callback();
  }

  /** Disconnects all clients, and calls back when what has to be kept is kept. */
  close(callback: Done = () => {}): void {
    if (this.closed) {
      callback();
      return;
    }
    this.closed = true;
    this.#heartbeat?.cancel();
    this.#close().then(
      () => {
        this.tell('closed');
        callback();
      },
      (error: unknown) => {
        this.#logger.error({ error: errorMessage(error) }, 'the broker could not close in order');
        callback(error instanceof Error ? error : new Error(errorMessage(error)));
      },
    );
  }

  async #close(): Promise<void> {
    try {
      await this.broker.close();
    } finally {
      await this.#place?.network[Symbol.asyncDispose]();
    }
  }

  /** Called for every message; what its publisher sends next waits until it has called back. */
  get published(): Handlers['published'] {
    return this.#published;
  }

  set published(handler: Handlers['published']) {
    this.#published = handler;
    this.#hearMessages();
  }

  /** Messages of the clients of this broker. Those of this process are told of in publish(). */
  #hearMessages(): void {
    if (this.#broker === undefined || this.#stopHearing !== undefined) return;
    const listener = (message: DeliveredMessage) => {
      const { publisherId = '' } = message;
      const client = this.clients[publisherId] ?? this.#wills.take(publisherId, message.topicName) ?? null;
      // among other brokers this may be a message of one of their clients, which is told of there
      const isOurs = client !== null || this.broker.cluster === undefined;
      return isOurs && publisherId !== '' ? this.#onPublished(message, client) : undefined;
    };
    this.#stopHearing = this.#broker.subscribe('#', listener, 'this broker');
  }

  /** Resolves when the published handler has called back. */
  #onPublished(message: DeliveredMessage, client: Client | null): void | Promise<void> {
    const packet = this.numbered(message);
    if (message.packetId) packet.messageId = message.packetId;
    const isHandled = this.#published !== STANDARD_HANDLERS.published;
    const handled = isHandled ? this.#askPublished(packet, client) : undefined;
    this.tell('publish', packet, client);
    if (handled !== undefined && client !== null) client.wait(handled);
    return handled;
  }

  #askPublished(packet: AedesPublishPacket, client: Client | null): void | Promise<void> {
    return calledBack<[(Error | null)?], void>(
      (done) => this.#published(packet, client as Client, done), // null for a message of this process, as in aedes
      (error) => {
        if (error) throw error;
      },
    );
  }

  // Called with requests and reports of clients.

  get vouchesForNames(): boolean {
    return this.authenticate !== STANDARD_HANDLERS.authenticate;
  }

  get seesDeliveries(): boolean {
    return this.authorizeForward !== STANDARD_HANDLERS.authorizeForward;
  }

  onJoined(client: Client): void {
    this.clients[client.id] = client;
    this.connectedClients++;
    this.tell('client', client);
    this.announce('new/clients', client.id);
  }

  onLeft(client: Client): void {
    if (this.clients[client.id] === client) delete this.clients[client.id];
    this.connectedClients--;
    this.#wills.add(client, systemClock.now());
    if (client.clean) client.onUnsubscribed(Object.keys(client.subscriptions)); // they end with its session
    this.tell('clientDisconnect', client);
    this.announce('disconnect/clients', client.id);
  }

  /** `#` of the broker matches no topic that begins with `$`. */
  onAllowed(client: Client, { topicName, payload, qos, retain, properties, packetId }: PublishPacket): void {
    if (!topicName.startsWith('$') || this.#stopHearing === undefined) return;
    const message = { topicName, payload, qos, retain, properties, packetId, publisherId: client.id };
    void this.#onPublished(message, client);
  }

  tell(event: string, ...values: readonly unknown[]): void {
    tell(
      () => void this.#events.emit(event, ...values),
      (error) => this.#logger.error({ event, err: error }, 'a listener of the program failed'),
    );
  }

  announce(name: string, payload: string): void {
    if (!this.closed) void this.#announce(name, payload);
  }

  /** Never rejects: an id or a limit may leave no room for these topics. */
  async #announce(name: string, payload: string): Promise<void> {
    try {
      await this.#publish({ topic: `$SYS/${this.id}/${name}`, payload }, null);
    } catch (error) {
      this.#logger.debug({ name, error: errorMessage(error) }, 'an event could not be published');
    }
  }

  numbered(message: DeliveredMessage): AedesPublishPacket {
    this.counter++;
    return asMessage(message, { brokerId: this.id, brokerCounter: this.counter });
  }
}

/** The handlers among the options that were given. */
function given(options: AedesOptions, names: readonly string[]): Partial<Handlers> {
  return Object.fromEntries(Object.entries(options).filter(([name, value]) => names.includes(name) && value));
}
