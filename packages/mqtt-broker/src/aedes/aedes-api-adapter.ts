// Implements the aedes API on top of this broker. `broker.aedes`, `hooks.aedes`, server plug-ins and `robustmq/aedes`
// all use this class.
//
// It extends the Aedes class of the `aedes` package, and replaces every member that reads sockets, stores data or
// routes messages.

import type { EventEmitter } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import { type AedesOptions, type AedesPublishPacket, Aedes as LibraryAedes } from 'aedes';
import type { Authorizer, ClientIdentity } from '../access/authorizer.js';
import { notify, settleWithTimeout } from '../access/safe-callbacks.js';
import type { Extension } from '../connection/aedes-extension-point.js';
import type { HookRunnerDeps } from '../connection/hook-runner.js';
import type {
  DeliveredMessage,
  ListenedTo,
  LocalMessage,
  MessageListener,
} from '../delivery/in-process-message-types.js';
import { MqttError } from '../protocol/errors.js';
import type { PublishPacket } from '../protocol/packets.js';
import { transportOf } from '../transport/duplex-stream-adapter.js';
import type { ClientTransport, PeerAddress } from '../transport/transport.js';
import { authorizerFor } from './authorize-hooks.js';
import { Client, type ClientOwner, type Done } from './client.js';
import { type ExtensionDeps, extensionFor } from './connection-adapter.js';
import { asError, callHandler, DEFAULT_HANDLERS, type Handlers, handlersOfHooks } from './default-handlers.js';
import type { AedesEvents } from './events.js';
import { asMessage, fromAedesPublish, type PublishInput } from './packet-conversion.js';
import { peerOfRequest } from './placeholder-socket.js';
import { WillClientTracker } from './will-client-tracker.js';

type Deliver = (packet: AedesPublishPacket, done: () => void) => void;

/** The parts of the broker that the instance uses. */
export interface AedesHost {
  readonly cluster: unknown;
  accept(transport: ClientTransport): void;
  publish(message: LocalMessage): Promise<void>;
  subscribe(topicFilter: string, listener: MessageListener, from?: ListenedTo): () => void;
}

export interface BrokerAedesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * `standalone`: the instance has started the broker, and behaves like aedes wherever it can. `hooks` and `plug-in`:
   * the instance follows the rules of its host broker. Of these two, only `hooks` may admit a client that has no user
   * name.
   */
  readonly role: 'standalone' | 'hooks' | 'plug-in';
}

/**
 * The members that the constructor in the `aedes` package sets up. They are declared here because the package's types
 * omit some of them, and accept only the package's own Client class.
 */
interface LibraryMembers extends EventEmitter<AedesEvents>, Handlers {
  readonly id: string;
  /** The version of the aedes library. */
  readonly version: string;
  readonly keepaliveLimit: number;
  readonly maxClientsIdLength: number;
  /** Connected clients, by id. */
  readonly clients: Record<string, Client>;
  /** The time of the last heartbeat in milliseconds since 1970, by broker id. `broker.cluster` lists other nodes. */
  readonly brokers: Record<string, number>;
  /** True before the broker has started, and after close() is called. */
  closed: boolean;
  /** The last `brokerCounter`. */
  counter: number;
}
const Library = LibraryAedes as unknown as new (options: AedesOptions) => LibraryMembers; // see above

const HEARTBEAT_MS = 60_000;

/** Creates `broker.aedes`. The host enforces its own limit for client ids. */
export function hostedAedes<Host extends AedesHost>({ hooks, clock, logger }: HookRunnerDeps): BrokerAedes<Host> {
  const options = { ...handlersOfHooks(hooks.aedes ?? {}), maxClientsIdLength: Number.POSITIVE_INFINITY };
  return new BrokerAedes(options, { clock, logger, role: hooks.aedes?.authenticate ? 'hooks' : 'plug-in' });
}

export class BrokerAedes<Host extends AedesHost = AedesHost> extends Library implements ClientOwner {
  connectedClients = 0;
  readonly isStandalone: boolean;
  readonly admitsAnonymous: boolean;
  readonly #deps: BrokerAedesDeps;
  readonly #failures: LimitedLog;
  readonly #heartbeatMs: number;
  readonly #handled = new WeakMap<PeerAddress, Client>();
  readonly #byConnection = new WeakMap<ClientIdentity, Client>();
  readonly #subscriptions = new Map<Deliver, Map<string, () => void>>();
  readonly #wills = new WillClientTracker();
  /** Checks wills and resumed subscriptions. */
  readonly authorizer: Authorizer = authorizerFor(this, (identity) => this.#byConnection.get(identity), this.#wills);
  #broker: Host | undefined;
  #timeoutMs = 0;
  #observesMessages = false;
  #heartbeat: Timer | undefined;

  constructor(options: AedesOptions, deps: BrokerAedesDeps) {
    const given = Object.entries(options).filter(([name, value]) => (name in DEFAULT_HANDLERS ? value : value != null));
    const mq = {}; // keeps aedes from creating its own message emitter
    super({ ...DEFAULT_HANDLERS, ...Object.fromEntries(given), mq });
    Object.assign(mq, { on: this.subscribe.bind(this), removeListener: this.unsubscribe.bind(this) });
    Object.assign(mq, { emit: this.publish.bind(this) });
    this.#deps = deps;
    this.#failures = new LimitedLog(deps.clock, deps.logger, { level: 'error' });
    this.#heartbeatMs = options.heartbeatInterval ?? HEARTBEAT_MS;
    this.isStandalone = deps.role === 'standalone';
    this.admitsAnonymous = deps.role === 'hooks';
    // Messages and deliveries stay on the fast path until a handler or listener needs to see them.
    this.#onAssignment('published', () => this.#observeMessages());
    this.#onAssignment('authorizeForward', () => {
      if (this.hasHandler('authorizeForward'))
        for (const one of Object.values(this.clients)) one.installForwardHandler();
    });
    (this as EventEmitter).on('newListener', (event) => event === 'publish' && this.#observeMessages()); // untyped
  }

  #onAssignment(name: keyof Handlers, assigned: () => void): void {
    let handler = this[name];
    const set = (next: typeof handler) => {
      handler = next;
      assigned();
    };
    Object.defineProperty(this, name, { get: () => handler, set, enumerable: true, configurable: true });
  }

  /** Called by the broker, once. */
  attach(broker: Host, deps: Pick<ExtensionDeps, 'authenticate' | 'permission' | 'timeoutMs'>): Extension {
    this.#broker = broker;
    this.#timeoutMs = deps.timeoutMs;
    this.closed = false;
    if (this.hasHandler('published') || this.listenerCount('publish') > 0) this.#observeMessages();
    this.#scheduleHeartbeat();
    return extensionFor(this, { ...this.#deps, ...deps, handled: this.#handled, clients: this.#byConnection });
  }

  /** The broker is running already. */
  async listen(): Promise<void> {}

  #scheduleHeartbeat(): void {
    const { clock } = this.#deps;
    this.#heartbeat = clock.setTimer(this.#heartbeatMs, () => {
      void this.announce('heartbeat', this.id);
      this.#wills.expire(clock.now());
      this.#scheduleHeartbeat();
    });
  }

  /** The underlying broker. Use it for features that the aedes API lacks: streams, statistics and addresses. */
  get broker(): Host {
    if (this.#broker === undefined)
      throw new MqttError('ENGINE_CLOSED', 'listen() has not resolved: there is no broker yet');
    return this.#broker;
  }

  /** Serves a client on a stream: `createServer(aedes.handle)`. Pass the HTTP request of a WebSocket too. */
  readonly handle = (stream: Duplex, request?: IncomingMessage): Client => {
    const client = new Client(this, stream, request);
    if (this.closed) {
      client.end();
      stream.destroy();
      return client;
    }
    const transport = transportOf(stream, peerOfRequest(request));
    this.#handled.set(transport.peer, client);
    this.broker.accept(transport);
    stream.resume(); // a caller that has inspected the first bytes may have paused it
    return client;
  };

  publish(packet: PublishInput, done?: Done): void;
  publish(packet: PublishInput, client: Client | null, done?: Done): void;
  publish(packet: PublishInput, second?: Client | Done | null, third?: Done): void {
    const done = this.guarded(typeof second === 'function' ? second : third);
    this.#publish(packet, typeof second === 'function' ? null : (second ?? null)).then(
      () => done(),
      (error: unknown) => done(asError(error)),
    );
  }

  async #publish(packet: PublishInput, client: Client | null): Promise<void> {
    const message = fromAedesPublish(packet);
    await this.broker.publish(message);
    await this.#onPublished({ ...message, properties: message.properties, publisherId: client?.id }, client);
  }

  /** Calls `deliver` with every matching message, and `callback` when the subscription is active. */
  subscribe(topic: string, deliver: Deliver, callback: Done = () => {}): void {
    const filters = this.#subscriptions.get(deliver) ?? new Map<string, () => void>();
    try {
      const end = this.broker.subscribe(topic, (message) => deliver(this.numbered(message), () => {}));
      filters.get(topic)?.();
      this.#subscriptions.set(deliver, filters.set(topic, end));
    } catch (error) {
      callback(asError(error));
      return;
    }
    callback();
  }

  unsubscribe(topic: string, deliver: Deliver, callback: Done = () => {}): void {
    const filters = this.#subscriptions.get(deliver);
    filters?.get(topic)?.();
    filters?.delete(topic);
    if (filters?.size === 0) this.#subscriptions.delete(deliver);
    callback();
  }

  /** Disconnects all clients. The host broker keeps running, and the handlers stay in force. */
  close(callback: Done = () => {}): void {
    for (const client of Object.values(this.clients)) client.close();
    this.onBrokerClosed();
    callback();
  }

  /** Called by the broker when its last client has gone. */
  onBrokerClosed(): void {
    const wasOpen = !this.closed;
    this.closed = true;
    this.#heartbeat?.cancel();
    if (wasOpen && !this.isStandalone) this.tell('closed');
  }

  /**
   * Observes the messages that this broker's clients publish. Messages passed to publish() are reported by that method.
   */
  #observeMessages(): void {
    if (this.#broker === undefined || this.#observesMessages) return;
    this.#observesMessages = true;
    const listener = (message: DeliveredMessage) => {
      const { publisherId = '' } = message;
      const client = this.clients[publisherId] ?? this.#wills.take(publisherId, message.topicName) ?? null;
      // In a cluster, the publisher's node reports the message.
      const isLocal = client !== null || this.broker.cluster === undefined;
      return isLocal && publisherId !== '' ? this.#onPublished(message, client) : undefined;
    };
    this.#broker.subscribe('#', listener, 'this broker');
  }

  /** Resolves when the published handler has called back. The client's next message waits for that. */
  #onPublished(message: DeliveredMessage, client: Client | null): void | Promise<void> {
    const packet = this.numbered(message);
    if (message.packetId) packet.messageId = message.packetId;
    try {
      if (!this.hasHandler('published')) return;
      const handled = callHandler<[(Error | null)?], void>(
        (done) => this.published(packet, client as Client, done), // null for a message of this process, as in aedes
        (error) => {
          if (error) throw error;
        },
      );
      const bounded = handled === undefined || this.isStandalone ? handled : this.#bounded(handled);
      if (bounded !== undefined) client?.wait(bounded);
      return bounded;
    } finally {
      this.tell('publish', packet, client);
    }
  }

  /**
   * Waits for the published handler for at most half the timeout. The client's next message then has the other half for
   * authorizePublish. A failure is only logged, because the message is already accepted.
   */
  #bounded(published: Promise<void>): Promise<void> {
    const failed = (error: unknown) =>
      this.#failures.say({ error: errorMessage(error) }, 'the published handler failed');
    return settleWithTimeout(published, { ...this.#deps, timeoutMs: this.#timeoutMs / 2 }, { read: () => {}, failed });
  }

  // Implementation of ClientOwner.

  hasHandler(name: keyof Handlers): boolean {
    return this[name] !== DEFAULT_HANDLERS[name];
  }

  onJoined(client: Client): void {
    this.clients[client.id] = client;
    this.connectedClients++;
    if (this.hasHandler('authorizeForward')) client.installForwardHandler();
    this.tell('client', client);
    void this.announce('new/clients', client.id);
  }

  onLeft(client: Client): void {
    if (this.clients[client.id] === client) delete this.clients[client.id];
    this.connectedClients--;
    this.#wills.add(client, this.#deps.clock.now());
    if (client.clean) client.onUnsubscribed(Object.keys(client.subscriptions)); // they end with the session
    this.tell('clientDisconnect', client);
    void this.announce('disconnect/clients', client.id);
  }

  /** Reports messages on topics that begin with `$`, which the subscription to `#` does not match. */
  onAllowed(client: Client | undefined, packet: PublishPacket): void {
    if (!this.#observesMessages || client === undefined || !packet.topicName.startsWith('$')) return;
    this.guarded(() => this.#onPublished({ ...packet, publisherId: client.id }, client))();
  }

  tell(event: string, ...values: readonly unknown[]): void {
    this.emitOn(this as EventEmitter, event, values); // events of any name
  }

  emitOn(emitter: EventEmitter, event: string, values: readonly unknown[]): void {
    for (const listener of emitter.rawListeners(event))
      notify(
        () => Reflect.apply(listener, emitter, values),
        (err) => this.#failures.say({ event, err }, 'an aedes event listener failed'),
      );
  }

  guarded(callback: Done | undefined): Done {
    const failed = (err: unknown) => this.#failures.say({ err }, 'an aedes callback failed');
    return (...error) => notify(() => callback?.(...error), failed);
  }

  /**
   * Does nothing on a host broker, which has its own `$SYS` topics. Never rejects, even if the instance id or a limit
   * makes the topic invalid.
   */
  async announce(name: string, payload: string): Promise<void> {
    if (this.closed || !this.isStandalone) return;
    await this.#publish({ topic: `$SYS/${this.id}/${name}`, payload }, null).catch((error: unknown) =>
      this.#deps.logger.debug({ name, error: errorMessage(error) }, 'an event could not be published'),
    );
  }

  numbered(message: DeliveredMessage): AedesPublishPacket {
    this.counter++;
    return asMessage(message, { brokerId: this.id, brokerCounter: this.counter });
  }
}
