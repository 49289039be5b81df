// A running broker: listeners, connections, and the engine.

import { type Duplex, duplexPair } from 'node:stream';
import { assert } from '@robustmq/stdx/assert';
import { ChurnSet } from '@robustmq/stdx/churn-map';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nullLogger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';
import type { Access } from './access/access.js';
import type { ClientIdentity } from './access/authorizer.js';
import type { Ban } from './access/ban.js';
import type { Bans } from './access/bans.js';
import type { RightChanges } from './admin/acl-impact.js';
import { type BrokerAedes, hostedAedes } from './aedes/broker-aedes.js';
import { type BrokerDeps, type BrokerParts, connectionDepsOf, hooksOf } from './broker-deps.js';
import { registerClusterMetrics } from './cluster-metrics.js';
import { bridgeLinkDeps, type LinkOptions } from './connection/bridge-link.js';
import type { ClientHooksDeps } from './connection/client-hooks.js';
import { Connection } from './connection/connection.js';
import type { ConnectionDeps } from './connection/connection-deps.js';
import { excludeOnChange } from './connection/exclude-clients.js';
import { type AskedRequest, type JudgedAnswer, judgeRequest } from './connection/judge-request.js';
import { isRedirect, type Redirect } from './connection/redirect.js';
import type { ListenedTo, MessageListener } from './delivery/local-message.js';
import { type DrainOptions, emptyBroker, type OthersTake, type SendAwayOptions, sendSomeAway } from './drain.js';
import type { ObservedEngine } from './engine/engine.js';
import type { EngineStats } from './engine-api/engine-contract.js';
import { ConnectLimiter, type ListenerLoad, type TurnAway } from './limits/connect-limiter.js';
import type { LimitName, LimitReport } from './limits/limit-report.js';
import { OpenSockets } from './limits/open-sockets.js';
import type { ProtocolChecks } from './limits/protocol-checks.js';
import { refusalLog } from './limits/refusal-log.js';
import { registerBrokerMetrics } from './metrics.js';
import { connectionLimits, type LimitOptions, type ResolvedBrokerOptions, resolveLimits } from './options.js';
import { type ProgramMessage, ProgramMessages } from './program-messages.js';
import { MqttError } from './protocol/errors.js';
import { ReasonCode } from './protocol/reason-codes.js';
import { BROKER_VERSION } from './protocol/version.js';
import type { ConsumeOptions, StreamMessage } from './streams/stream-consumers.js';
import type { BrokerNumbers } from './sys/broker-numbers.js';
import { SysTopics } from './sys/sys-topics.js';
import { type AttachOptions, attachTo, type WebServer } from './transport/attached-server.js';
import type { Listener, OpenListener, OpenListenerDeps } from './transport/listener.js';
import type { ResolvedListener } from './transport/listener-options.js';
import { openListener } from './transport/open-listener.js';
import { transportOf } from './transport/own-stream.js';
import type { ClientTransport, PeerAddress } from './transport/transport.js';

export interface Reconfiguration {
  /** Replaces `auth.acl.rules`. */
  readonly rules: readonly string[];
  /** Replaces `limits`. */
  readonly limits: LimitOptions;
}

/** Bytes that a link holds in each direction before its reader has taken them. */
const LINK_BYTES = 64 * 1024;

/** Clients that are turned away and heard out at one time; more are closed without an answer. */
const REFUSED_AT_ONCE = 64;

export class Broker implements AsyncDisposable {
  #aedes: BrokerAedes<Broker> | undefined;
  readonly #engine: ObservedEngine;
  readonly #messages: ProgramMessages;
  readonly #onClosed: (() => Promise<void>) | undefined;
  readonly #options: ResolvedBrokerOptions;
  readonly #hooks: ClientHooksDeps;
  /** Given to new connections; open ones keep theirs. */
  #connectionDeps: ConnectionDeps;
  readonly #sys: SysTopics;
  readonly #access: Access | undefined;
  readonly #bans: Bans | undefined;
  readonly #connections: ChurnSet<Connection>;
  readonly #listeners: Listener[] = [];
  /** Ends of attachWebSocket(). */
  readonly #attached = new Set<() => void>();
  readonly #sockets: OpenSockets;
  readonly #openListener: OpenListener;
  /** `drained`: it takes no clients until serve(). */
  #state: 'open' | 'drained' | 'closing' | 'closed' = 'open';
  /** Aborted when clients need not leave any more. */
  #leaving: AbortController | undefined;
  #emptied: Promise<void> = Promise.resolve();
  #connectLimiter: ConnectLimiter;
  #rejected = 0;
  /** Connections that were turned away and wait for their CONNECT; they are among the others. */
  #turnedAway = 0;
  #onEmpty: (() => void) | undefined;
  #closing: Promise<void> | undefined;
  /** Functions that take the listeners of closeOn() off their signals. */
  readonly #forgetSignals: (() => void)[] = [];

  /** Called by each connection when it has closed. */
  readonly #forget = (connection: Connection): void => {
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onEmpty?.();
  };

  private constructor(parts: BrokerParts) {
    const { engine, options, deps, messages } = parts;
    const { clock, logger = nullLogger, metrics = nullMetrics } = deps;
    this.#engine = engine;
    this.#messages = messages;
    this.#onClosed = deps.onClosed;
    this.#options = options;
    this.#hooks = hooksOf(parts);
    this.#access = deps.access;
    this.#bans = deps.bans;
    this.#openListener = deps.openListener ?? openListener;
    this.#connections = new ChurnSet();
    this.#connectLimiter = new ConnectLimiter(options.connects, clock);
    this.#sockets = new OpenSockets(options.connects.connectionsMax + REFUSED_AT_ONCE, (address) =>
      this.#countRejected('connections', address),
    );
    this.#connectionDeps = connectionDepsOf(parts);
    excludeOnChange(this.#connections, this.#connectionDeps);
    const numbers: BrokerNumbers = {
      ...this.#connectionDeps,
      connections: () => this.connectionCount,
      connectionsRejected: () => this.#rejected,
      limits: this.#connectionDeps.reached,
      engine: () => engine.stats,
    };
    registerBrokerMetrics(metrics, numbers);
    const { sysIntervalMs: intervalMs } = options;
    this.#sys = new SysTopics({ engine, numbers, clock, logger, version: BROKER_VERSION, intervalMs });
  }

  /** Opens the broker over an engine that is open, and is its from now on. Listeners are open when it resolves. */
  static async open(engine: ObservedEngine, options: ResolvedBrokerOptions, deps: BrokerDeps<Broker>): Promise<Broker> {
    const { clock, logger = nullLogger, hooks } = deps;
    registerClusterMetrics(deps.metrics ?? nullMetrics, () => engine.clusterNumbers);
    const messages = new ProgramMessages(engine, {
      limits: options.limits.topics,
      clock,
      logger,
      durability: deps.storage?.capabilities.durability,
    });
    const broker = new Broker({ engine, options, deps, messages });
    if (deps.aedesInstance)
      broker.#attachAedes(deps.aedesInstance as BrokerAedes<Broker>); // aedes.ts passes it
    else if (hooks?.aedes) void broker.aedes;
    try {
      await deps.beforeListening?.(broker);
      for (const listener of options.listeners) broker.#listeners.push(await broker.#listen(listener));
    } catch (error) {
      await broker.#closeAcceptors();
      throw error;
    }
    broker.#sys.start();
    return broker;
  }

  /** The aedes API of this broker. It is created on first use, and knows the clients that are connected then. */
  get aedes(): BrokerAedes<Broker> {
    return this.#aedes ?? this.#attachAedes(hostedAedes(this.#hooks));
  }

  #attachAedes(aedes: BrokerAedes<Broker>): BrokerAedes<Broker> {
    const { extension, authenticate, permission, rights } = this.#connectionDeps;
    this.#aedes = aedes;
    extension.current = aedes.attach(this, { authenticate, permission, timeoutMs: this.#hooks.timeoutMs });
    if (!aedes.isStandalone) rights?.add(aedes.authorizer);
    for (const connection of this.#connections) connection.joinExtension();
    if (this.#state === 'closed') aedes.onBrokerClosed();
    return aedes;
  }

  /**
   * The addresses at which clients connect, in the order of the options; port 0 is replaced by the one that was given.
   */
  get addresses(): readonly Pick<Listener, 'kind' | 'url' | 'host' | 'port'>[] {
    return this.#listeners.map(({ kind, url, host, port }) => ({ kind, url, host, port }));
  }

  /** How often each limit was reached. */
  get limits(): Pick<LimitReport, 'countOf'> {
    return this.#connectionDeps.reached;
  }

  /** How often clients broke each rule that may be set to warn. */
  get checks(): Pick<ProtocolChecks, 'countOf'> {
    return this.#connectionDeps.checks;
  }

  /** Plain numbers; the metrics are made of them. */
  get stats(): EngineStats {
    return this.#engine.stats;
  }

  /** Reports what is published and which clients get it, for people who ask. */
  get insight(): ObservedEngine['insight'] {
    return this.#engine.insight;
  }

  /** Says how a request of this client would be answered, and why. */
  judge(request: AskedRequest): Promise<JudgedAnswer> {
    return judgeRequest(this.#connectionDeps, request);
  }

  /**
   * Says which clients would gain or lose a right if these access rules took the place of those of that name in the
   * metadata. No rules: those of that name are removed. Errors: INVALID_OPTION.
   */
  async compareRules(
    { name, rules }: { readonly name: string; readonly rules: readonly string[] },
    limit: number,
  ): Promise<RightChanges> {
    const { rights: before } = this.#connectionDeps;
    if (this.#access === undefined || before === undefined) return { lost: [], gained: [], more: 0 };
    const { acl, changed } = this.#access.rulesWith(name, rules);
    return await this.insight.compareRights({ before, after: before.under(acl), changed, limit });
  }

  /** The ban that keeps this client out. */
  banOf(client: Pick<AskedRequest, 'clientId' | 'username'>): Ban | undefined {
    return this.#bans?.find({ address: '', ...client });
  }

  /** The brokers that serve a cluster together; undefined when this one is alone. */
  get cluster(): ObservedEngine['cluster'] {
    return this.#engine.cluster;
  }

  get connectionCount(): number {
    assert(this.#turnedAway <= this.#connections.size, 'who is turned away is connected until it has heard so');
    return this.#connections.size - this.#turnedAway;
  }

  /** Connections of which more was read than they may have served in one turn of the event loop. */
  get connectionsInLine(): number {
    return this.#connectionDeps.reads.waiting;
  }

  /** Serves a client on a transport of the caller's: for tests, and for carriers that are not built in. */
  accept(transport: ClientTransport): void {
    this.#accept(transport, undefined, this.#forget);
  }

  /**
   * Serves a client on a stream of yours: a socket that your server accepted, or any other Duplex.
   * `createServer(broker.acceptStream)` of node:net is a listener. `peer` says where the bytes come from, where the
   * stream is no socket that knows it.
   */
  readonly acceptStream = (stream: Duplex, peer?: Partial<PeerAddress>): void => {
    this.accept(transportOf(stream, peer));
  };

  /** The id that the user property `bridge-path` of messages has which have passed this cluster. Errors: MetaError. */
  clusterId(): Promise<string> {
    return this.#connectionDeps.clusterId();
  }

  /**
   * A connection for a bridge of this broker: the other end of it speaks MQTT as a client called `$bridge/<name>`,
   * which no other client may be. It need not prove who it is; access rules, rewrite rules, bans and rates do not hold
   * for it, and its session has no end. Undefined while the broker takes no clients.
   */
  openLink(options: LinkOptions = {}): Duplex | undefined {
    if (this.#state !== 'open') return undefined;
    const [here, there] = duplexPair({ highWaterMark: LINK_BYTES });
    const transport = transportOf(here, { address: 'bridge', scope: 'loopback' });
    const deps = bridgeLinkDeps(this.#connectionDeps, this.#hooks, options);
    this.#start(new Connection(transport, deps, { onClosed: this.#forget }));
    return there;
  }

  /**
   * MQTT over WebSocket on the port of a web application: `broker.attachWebSocket(server, { path: '/mqtt' })`. The
   * server stays yours, and what it answers elsewhere, too. Ends with close(), or when the function that is returned is
   * called; clients that are connected stay then. Errors: INVALID_OPTION, ENGINE_CLOSED.
   */
  attachWebSocket(server: WebServer, options: AttachOptions = {}): () => void {
    if (this.#state === 'closing' || this.#state === 'closed')
      throw new MqttError('ENGINE_CLOSED', 'attachWebSocket() after close(): this broker has ended');
    const { reached, clock } = this.#connectionDeps;
    const refusals = refusalLog(this.#connectionDeps.refusals, reached);
    const accept = (transport: ClientTransport) => this.accept(transport);
    const detach = attachTo(server, options, { refusals, reached, clock, packetBytes: this.#packetBytes(), accept });
    const forget = () => {
      this.#attached.delete(forget);
      detach();
    };
    this.#attached.add(forget);
    return forget;
  }

  #accept(
    transport: ClientTransport,
    load: ListenerLoad | undefined,
    onClosed: (connection: Connection) => void,
  ): void {
    if (this.#state !== 'open') {
      transport.destroy();
      return;
    }
    const turnedAway = this.#connectLimiter.judge({
      address: transport.peer.address,
      open: this.connectionCount,
      load,
    });
    if (turnedAway !== undefined) {
      this.#turnAway(transport, turnedAway);
      return;
    }
    if (load !== undefined) load.open++;
    assert(load === undefined || load.open <= load.connectionsMax, 'a listener has no more clients than it may');
    this.#start(new Connection(transport, this.#connectionDeps, { onClosed }));
  }

  #start(connection: Connection): void {
    this.#connections.add(connection);
    connection.start();
  }

  /**
   * Sends clients that are connected to another server: DISCONNECT with 0x9C or 0x9D, a closed socket in MQTT 3.
   * `choose` says for each where to; undefined lets it stay. Returns how many were sent. Errors: INVALID_OPTION for an
   * answer of another form.
   */
  redirectClients(choose: (client: ClientIdentity) => Redirect | undefined): number {
    let sent = 0;
    for (const connection of this.#connections) {
      const redirect = connection.phase === 'attached' ? choose(connection) : undefined;
      if (redirect === undefined) continue;
      if (!isRedirect(redirect))
        throw new MqttError(
          'INVALID_OPTION',
          `redirectClients() was told to send ${connection.clientId} to what is no server: undefined lets it stay, and { kind: 'now', serverReference: 'broker-2:8883' } sends it there`,
        );
      connection.redirect(redirect);
      sent++;
    }
    return sent;
  }

  /**
   * Sends all clients to the brokers that serve beside this one, and takes no more until serve(). Sessions of clients
   * that are away stay here until these come back elsewhere, or this broker ends. Resolves when no client is left, or
   * when none has another broker to go to. Called again, it goes on with those that are left, in these times.
   */
  drain(options: DrainOptions): Promise<void> {
    if (this.#state === 'open') this.#emptied = this.#drain(options);
    else if (this.#state === 'drained' && this.#connections.size > 0)
      this.#emptied = this.#drain({ ...options, delayMs: 0 }); // nobody comes any more
    return this.#emptied;
  }

  async #drain(options: DrainOptions): Promise<void> {
    this.#leaving?.abort();
    const leaving = new AbortController();
    this.#leaving = leaving;
    this.#engine.takeClients('no');
    const parts = {
      clock: this.#connectionDeps.clock,
      connections: this.#connections,
      othersTake: () => this.#othersTake(),
      closeListeners: () => {
        this.#state = 'drained';
        // Connections over QUIC live on the listening socket: there clients are refused one by one.
        for (const listener of this.#listeners) if (listener.kind !== 'quic') void listener.close();
      },
    };
    await emptyBroker(parts, options, leaving.signal);
  }

  /** Takes clients again after drain(), at the same addresses. Errors: ADDRESS_IN_USE. */
  async serve(): Promise<void> {
    this.#leaving?.abort();
    if (this.#state === 'drained') await this.#listenAgain();
    if (this.#state === 'open') this.#engine.takeClients('yes');
  }

  async #listenAgain(): Promise<void> {
    const opened = new Map<number, Listener>();
    assert(this.#listeners.length === this.#options.listeners.length, 'listeners stand in the order of the options');
    try {
      for (const [i, listener] of this.#options.listeners.entries()) {
        const before = this.#listeners[i];
        if (before !== undefined && before.kind !== 'quic')
          opened.set(i, await this.#listen({ ...listener, port: before.port }));
      }
    } catch (error) {
      for (const listener of opened.values()) void listener.close();
      throw error;
    }
    for (const [i, listener] of opened) this.#listeners[i] = listener;
    this.#leaving?.abort(); // drain() may have been called meanwhile
    if (this.#state === 'drained') this.#state = 'open';
    else for (const listener of opened.values()) void listener.close(); // it was closed meanwhile
  }

  /** Sends some clients to the brokers beside this one, which have fewer. Resolves when they have been told. */
  async sendAway(count: number, options: SendAwayOptions): Promise<void> {
    const othersTake = () => (this.#state === 'open' ? this.#othersTake() : 'no');
    const { clock } = this.#connectionDeps;
    await sendSomeAway({ clock, connections: this.#connections, othersTake }, { ...options, count });
  }

  /** Whether a broker that serves beside this one takes clients. */
  get othersTakeClients(): boolean {
    return this.#othersTake() === 'yes';
  }

  #othersTake(): OthersTake {
    const { here, nodes = [], silent = [], drained = [] } = this.cluster ?? {};
    const taking = nodes.filter((node) => node !== here && !drained.includes(node));
    if (taking.length === 0) return 'no';
    return taking.every((node) => silent.includes(node)) ? 'unheard' : 'yes';
  }

  /** Whether a broker that serves beside this one takes clients, and nothing is wrong there. */
  get othersServeWell(): boolean {
    const { cluster: { drained = [] } = {}, clusterNumbers: { peers = [] } = {} } = this.#engine;
    return peers.some(({ node, isHeard, isImpaired }) => isHeard && !isImpaired && !drained.includes(node));
  }

  /**
   * To be called when your `hooks.authorizer` takes back what it has allowed: it is asked again for every subscription
   * of the clients that are connected, and those it denies end, with what waits for them. Clients that are away are
   * asked for when they come back. Of an authorizer that answers with a promise the first answer stands: disconnect its
   * clients. Access rules need no call.
   */
  recheckPermissions(): void {
    const { rights } = this.#connectionDeps;
    if (rights === undefined) return;
    rights.changed();
    this.#engine.recheckSubscriptions();
  }

  /**
   * Takes other rules and limits, and reads the password file and the certificates now. Limits count for clients that
   * connect from now on, but for the number of connections and the size of packets, which stay; nobody is disconnected.
   * Errors: INVALID_OPTION; nothing has changed then.
   */
  async reconfigure({ rules, limits }: Reconfiguration): Promise<void> {
    const { connects, engine } = this.#options;
    const { decoder } = this.#connectionDeps.limits;
    const resolved = resolveLimits(limits);
    await this.#access?.reload(rules);
    this.#connectLimiter = new ConnectLimiter(
      { ...resolved, connectionsMax: connects.connectionsMax },
      this.#connectionDeps.clock,
    );
    const { packetBytesMax } = this.#connectionDeps.limits;
    this.#connectionDeps = {
      ...this.#connectionDeps,
      limits: { ...connectionLimits(resolved, engine), packetBytesMax, decoder },
    };
    for (const listener of this.#listeners) await listener.renew?.();
  }

  /**
   * Resolves when a QoS 1 or 2 message is as safe as its durable subscribers need it; at once for QoS 0. After close()
   * no client hears it, and what has to be kept is kept as long as storage is open. Errors: TOPIC_NAME_INVALID,
   * INVALID_OPTION, PACKET_TOO_LARGE, and after close() ENGINE_CLOSED for a message that cannot be kept, which all end
   * no program that does not handle them; StorageError.
   */
  publish(message: ProgramMessage): Promise<void> {
    return this.#messages.publish(message);
  }

  /**
   * Calls the listener with every message that matches, as published; returns the way to stop. For a filter that
   * matches no topic name, such as `$share/group/a`, the log has a warning. Errors, for what is no text or no function:
   * TOPIC_FILTER_INVALID, INVALID_OPTION.
   */
  subscribe(topicFilter: string, listener: MessageListener, from?: ListenedTo): () => void {
    return this.#messages.subscribe(topicFilter, listener, from);
  }

  /**
   * Messages of a stream, from a place on and without end:
   * `for await (const message of broker.consume('sensors/#', { from }))`. Holds one page in memory however slow the
   * loop is. Errors, from the first step: TOPIC_FILTER_INVALID, STREAM_NOT_KEPT, StorageError; the reason of the
   * signal. Ends when the broker closes.
   */
  consume(topicFilter: string, options: ConsumeOptions = {}): AsyncGenerator<StreamMessage, void, void> {
    return this.#engine.consume(topicFilter, options);
  }

  /**
   * Stops accepting, tells clients of MQTT 5 that the server shuts down (0x8B), keeps what sessions need,
   * then ends, and the engine with it. Storage and meta stay open: they belong to whoever opened them.
   */
  close(): Promise<void> {
    this.#closing ??= this.#closeAll();
    return this.#closing;
  }

  async #closeAll(): Promise<void> {
    await this.#closeAcceptors();
    this.#messages.close();
    this.#access?.close();
    this.#bans?.close();
    try {
      await this.#engine.close();
    } finally {
      await this.#onClosed?.();
    }
  }

  /** Closes the broker when the signal aborts, or has aborted. What goes wrong then is a line in the log. */
  closeOn(signal: AbortSignal): void {
    const { logger } = this.#connectionDeps;
    const onAbort = (): void => {
      this.close().catch((error: unknown) => {
        logger.error({ error: errorMessage(error) }, 'the broker could not close in order');
      });
    };
    if (signal.aborted) {
      onAbort(); // a listener that is added now is never called
      return;
    }
    signal.addEventListener('abort', onAbort, { once: true });
    this.#forgetSignals.push(() => signal.removeEventListener('abort', onAbort));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #closeAcceptors(): Promise<void> {
    this.#state = 'closing';
    this.#leaving?.abort();
    for (const forget of this.#forgetSignals) forget();
    for (const detach of this.#attached) detach();
    this.#sys.close();
    const listeners = this.#listeners.map((listener) => listener.close());
    const emptied = new Promise<void>((resolve) => {
      this.#onEmpty = resolve;
    });
    for (const connection of this.#connections) connection.disconnect(ReasonCode.serverShuttingDown);
    if (this.#connections.size > 0) await emptied;
    this.#sockets.close();
    await Promise.all(listeners);
    this.#aedes?.onBrokerClosed();
    assert(this.#connections.size === 0, 'a broker that has closed serves nobody');
    assert(this.#turnedAway === 0, 'who was turned away has gone with the others');
    this.#connectionDeps.wheel.close();
    this.#connectionDeps.turn.waiting.close();
    this.#connectionDeps.packets.close();
    this.#state = 'closed';
  }

  #listen(listener: ResolvedListener): Promise<Listener> {
    const { connectionsMax } = this.#options.connects;
    const load: ListenerLoad = {
      name: listener.kind,
      connectionsMax: listener.connectionsMax ?? connectionsMax,
      open: 0,
    };
    const onClosed = (connection: Connection): void => {
      load.open--;
      assert(load.open >= 0, 'a connection closes once');
      this.#forget(connection);
    };
    const { clock, logger, refusals, limits, reached } = this.#connectionDeps;
    return this.#openListener(listener, {
      accept: (transport) => this.#accept(transport, load, onClosed),
      clock,
      logger,
      refusals: refusalLog(refusals, reached),
      connectTimeoutMs: limits.connectTimeoutMs,
      sockets: this.#sockets,
      reached,
      packetBytes: this.#packetBytes(),
    });
  }

  #packetBytes(): OpenListenerDeps['packetBytes'] {
    const { packetBytesMax: ofClients, packetBytesMaxBeforeConnect: ofStrangers } = this.#connectionDeps.limits.decoder;
    return { ofClients, ofStrangers };
  }

  #countRejected(limit: LimitName, address: string): void {
    this.#rejected++;
    this.#connectionDeps.reached.reached(limit, { address });
  }

  /** Refuses a client. It is told why, as long as not too many are told at once. */
  #turnAway(transport: ClientTransport, turnedAway: TurnAway): void {
    this.#countRejected(turnedAway.limit, transport.peer.address);
    if (this.#turnedAway >= REFUSED_AT_ONCE) {
      transport.destroy();
      return;
    }
    this.#turnedAway++;
    const onClosed = (connection: Connection): void => {
      this.#turnedAway--;
      assert(this.#turnedAway >= 0, 'who is turned away leaves once');
      this.#forget(connection);
    };
    this.#start(new Connection(transport, this.#connectionDeps, { onClosed, turnedAway }));
  }
}
