// A running broker. composition-root/ creates it. It starts and closes the parts in running/, and passes calls to them
// and to the engine.

import { type Duplex, duplexPair } from 'node:stream';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { PendingCalls } from '@robustmq/stdx/pending-calls';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import type { Access } from './access/access.js';
import type { ClientIdentity } from './access/authorizer.js';
import type { BanEnforcer } from './access/ban-enforcer.js';
import type { Ban } from './access/ban-record-codec.js';
import type { AccessDifferences } from './access/peer-access.js';
import { type BrokerAedes, hostedAedes } from './api/aedes/broker-aedes.js';
import { checkClient } from './api/in-process/broker-arguments.js';
import type { InProcessPubSub } from './api/in-process/in-process-pubsub.js';
import { type InProcessRequests, inProcessRequests } from './api/in-process/in-process-requests.js';
import { registerClusterMetrics } from './api/metrics/cluster-metrics.js';
import { registerBrokerMetrics, registerListenerMetrics, registerQuotaMetrics } from './api/metrics/metrics.js';
import { registerShareGroupMetrics } from './api/metrics/share-group-metrics.js';
import type { ResolvedBrokerOptions } from './api/options/options.js';
import type { ReceivedRequest, Reply, RequestOptions } from './api/requests/request-types.js';
import type { BrokerNumbers } from './api/sys/broker-stats.js';
import { BROKER_VERSION } from './api/sys/broker-version.js';
import { SysTopics } from './api/sys/sys-topics.js';
import { WorkerHost } from './api/workers/worker-host.js';
import { WorkerSet } from './api/workers/worker-set.js';
import type { QueueWorker, WorkContext, WorkHandler, WorkOptions } from './api/workers/worker-types.js';
import type { Broker, ListenerAddress } from './broker.js';
import type { DryRunRequest, DryRunResult } from './connection/authorization-dry-run.js';
import type { ConnectionDeps } from './connection/connection-deps.js';
import { excludeOnChange } from './connection/disconnect-revoked-clients.js';
import type { DrainOptions, RebalanceOptions } from './connection/drain.js';
import type { HookRunnerDeps } from './connection/hook-runner.js';
import { bridgeLinkDeps, type LinkOptions } from './connection/in-process-bridge-connection.js';
import { createReaders, type Readers } from './connection/readers.js';
import type { Redirect } from './connection/server-redirect.js';
import type {
  BrokerClusterStatus,
  EngineStats,
  MessageShardControl,
  StreamControl,
} from './engine/contract/engine-contract.js';
import type { Engine } from './engine.js';
import type { LimitName } from './limits/limit-violation-reporter.js';
import type { ProtocolCheck } from './limits/protocol-checks.js';
import type { QuotaTable } from './limits/quota-table.js';
import type { AttachOptions, WebServer } from './network/transport/attach-websocket.js';
import { transportOf } from './network/transport/duplex-stream-adapter.js';
import type { OpenListener } from './network/transport/listener-interface.js';
import type { ClientTransport, PeerAddress } from './network/transport/transport.js';
import type { EngineQueries } from './operations/admin/engine-queries.js';
import type { QueueManager } from './operations/admin/queue-admin.js';
import type { ApplicationMessage } from './protocol/application-message.js';
import { requireDelayedTopic } from './protocol/delayed-topic.js';
import { check } from './protocol/errors.js';
import type { ConsumeOptions, StreamMessage } from './publishing/streams/in-process-consumers.js';
import { AccessQueries } from './running/access-queries.js';
import { CLOSE_ANSWERS_MS_MAX, ClientConnections } from './running/client-connections.js';
import { ClientListeners } from './running/client-listeners.js';
import { ClientMover } from './running/client-mover.js';
import { type QuotaReconfiguration, RuntimeSettings, type ServerReconfiguration } from './running/runtime-settings.js';
import type {
  Caller,
  LocalMessage,
  MessageListener,
  SubscriptionScope,
} from './sessions/delivery/in-process-message-types.js';
import type { Retention } from './storage/uptime/retention-settings.js';

interface BrokerDeps {
  readonly engine: Engine;
  readonly pubSub: InProcessPubSub;
  readonly calls: PendingCalls;
  readonly access: Access;
  readonly bans: BanEnforcer;
  readonly quotas: QuotaTable;
  readonly connectionDeps: ConnectionDeps;
  /** For the hook calls of bridges and of the aedes API. */
  readonly hookDeps: HookRunnerDeps;
  readonly metrics: MetricsRegistry;
  readonly openListener: OpenListener;
  readonly socketCapacity?: (() => number) | undefined;
  /** See StartBrokerDeps. */
  readonly aedesInstance: Pick<BrokerAedes, 'attach'> | undefined;
  readonly willsUntilMs: (() => number) | undefined;
  readonly beforeListening: ((broker: RunningBroker) => Promise<void>) | undefined;
  /** Called by close() once the listeners and connections are closed. */
  readonly closeComponents: () => Promise<void>;
}

/** The buffer size of an in-process bridge connection, in each direction. */
const LINK_BYTES = 64 * 1024;

/** Applications get it as a Broker. The other members are for the server. */
export class RunningBroker implements Broker {
  /** Serves streams over another protocol than MQTT. */
  readonly readers: Readers;
  /** Serves workers that outlive this broker. */
  readonly workerHost: WorkerHost;
  readonly access: AccessQueries;
  readonly settings: RuntimeSettings;
  readonly #workers: WorkerSet;
  readonly #requests: InProcessRequests;
  #aedes: BrokerAedes<Broker> | undefined;
  readonly #engine: Engine;
  readonly #pubSub: InProcessPubSub;
  readonly #calls: PendingCalls;
  readonly #closeComponents: () => Promise<void>;
  readonly #options: ResolvedBrokerOptions;
  readonly #hookDeps: HookRunnerDeps;
  readonly #sys: SysTopics;
  readonly #access: Access;
  readonly #bans: BanEnforcer;
  readonly #connections: ClientConnections;
  readonly #listeners: ClientListeners;
  readonly #mover: ClientMover;
  readonly #willsUntilMs: BrokerDeps['willsUntilMs'];
  #closing: Promise<void> | undefined;
  /** Functions that remove the abort listeners added by closeOn(). */
  readonly #forgetSignals: (() => void)[] = [];

  private constructor(options: ResolvedBrokerOptions, deps: BrokerDeps) {
    const { engine, connectionDeps, metrics } = deps;
    const { clock, logger, counters, flushScheduler, readScheduler, inboundMemory, limitReporter, checks } =
      connectionDeps;
    this.#engine = engine;
    this.#pubSub = deps.pubSub;
    this.#calls = deps.calls;
    this.#closeComponents = deps.closeComponents;
    this.#options = options;
    this.#hookDeps = deps.hookDeps;
    this.#access = deps.access;
    this.#bans = deps.bans;
    this.#willsUntilMs = deps.willsUntilMs;
    const { access, calls, quotas, openListener } = deps;
    const { admin } = engine;
    const connections = new ClientConnections(options.connects, connectionDeps, deps.socketCapacity);
    const listeners = new ClientListeners(options, connections, {
      openListener,
      backpressure: access.backpressure,
      hasPeers: engine.cluster !== undefined,
    });
    this.#connections = connections;
    this.#listeners = listeners;
    this.#mover = new ClientMover({ connections, listeners, engine, cluster: () => this.cluster, calls });
    this.access = new AccessQueries({ connections, access, admin, calls });
    this.settings = new RuntimeSettings(options, {
      connections,
      listeners,
      access,
      quotas,
      shareGroups: admin.shareGroups,
    });
    excludeOnChange(connections.all, connections.readers, connectionDeps, (clientId, cause) =>
      engine.admin.deletions.beforeDisconnect(clientId, cause),
    );
    this.readers = createReaders(engine.streamReader, {
      connections: connectionDeps,
      mayShare: (client, topicFilter) => this.#access.acl.mayShare(client, topicFilter),
      isClosed: () => connections.isClosing,
      open: connections.readers,
      throttling: listeners.throttling,
    });
    engine.admin.shareGroups.enforceConsumers(() => void this.recheckPermissions());
    this.workerHost = new WorkerHost(engine.admin.shareGroups, engine.workerRegistry);
    this.#workers = new WorkerSet({ clock, logger, withHost: (act) => act(this.workerHost) });
    this.#requests = inProcessRequests(deps.pubSub, { clock, logger, access, connections: connections.deps });
    const numbers: BrokerNumbers = {
      counters,
      flushScheduler,
      readScheduler,
      inboundMemory,
      limitReporter,
      checks,
      connections: () => connections.count,
      connectionsRejected: () => connections.rejected,
      engine: () => engine.stats,
    };
    registerClusterMetrics(metrics, () => engine.clusterNumbers);
    registerBrokerMetrics(metrics, numbers);
    registerShareGroupMetrics(metrics, engine.admin.shareGroups);
    registerListenerMetrics(metrics, listeners.loads, listeners.throttling);
    registerQuotaMetrics(metrics, deps.quotas);
    const { sysIntervalMs: intervalMs } = options;
    this.#sys = new SysTopics({ engine, numbers, clock, logger, version: BROKER_VERSION, intervalMs });
  }

  /** Resolves when the listeners are open. If it fails, the caller closes the components. */
  static async open(options: ResolvedBrokerOptions, deps: BrokerDeps): Promise<RunningBroker> {
    const broker = new RunningBroker(options, deps);
    if (deps.aedesInstance)
      broker.#attachAedes(deps.aedesInstance as BrokerAedes<Broker>); // aedes.ts passes it
    else if (deps.hookDeps.hooks.aedes) void broker.aedes;
    try {
      await deps.beforeListening?.(broker);
      await broker.#listeners.open();
    } catch (error) {
      await broker.#closeAcceptors();
      throw error;
    }
    broker.#sys.start();
    return broker;
  }

  get aedes(): BrokerAedes<Broker> {
    return this.#aedes ?? this.#attachAedes(hostedAedes(this.#hookDeps));
  }

  #attachAedes(aedes: BrokerAedes<Broker>): BrokerAedes<Broker> {
    const { extension, permissions } = this.#connections.deps;
    this.#aedes = aedes;
    extension.current = aedes.attach(this, {
      connections: this.#connections.deps,
      timeoutMs: this.#hookDeps.timeoutMs,
    });
    if (!aedes.isStandalone) permissions?.add(aedes.authorizer);
    for (const connection of this.#connections.all) connection.joinExtension();
    for (const reader of this.#connections.readers) reader.close(); // their clients log in again, through the handlers
    if (this.#connections.state === 'closed') void aedes.onBrokerClosed();
    return aedes;
  }

  get addresses(): readonly ListenerAddress[] {
    return this.#listeners.all.map(({ kind, url, host, port }) => ({ kind, url, host, port }));
  }

  /** How often each limit was reached. */
  get limits(): { countOf(limit: LimitName): number } {
    return this.#connections.deps.limitReporter;
  }

  /** How often clients violated each configurable protocol check. */
  get checks(): { countOf(check: ProtocolCheck, outcome: 'served' | 'refused'): number } {
    return this.#connections.deps.checks;
  }

  get stats(): EngineStats {
    return this.#engine.stats;
  }

  get queues(): QueueManager {
    return this.#engine.admin.queues;
  }

  get admin(): EngineQueries {
    return this.#engine.admin;
  }

  /** Returns the ban that applies to this client, if any. Errors: INVALID_ARGUMENT. */
  findBan(client: Pick<DryRunRequest, 'clientId' | 'username'>): Ban | undefined {
    checkClient('client', client);
    return this.#bans.find({ address: '', ...client });
  }

  get cluster(): BrokerClusterStatus | undefined {
    return this.#engine.cluster;
  }

  /** The number of connections with input deferred to a later event-loop iteration. */
  get deferredConnectionCount(): number {
    return this.#connections.deps.readScheduler.waiting;
  }

  /** The client sockets of this process, including those that have not sent CONNECT. */
  get socketCount(): number {
    return this.#connections.sockets.size;
  }

  get connectionCount(): number {
    return this.#connections.count;
  }

  accept(transport: ClientTransport): void {
    this.#listeners.accept(transport);
  }

  attachWebSocket(server: WebServer, options?: AttachOptions): () => void {
    return this.#listeners.attachWebSocket(server, options);
  }

  readonly acceptStream = (stream: Duplex, peer?: Partial<PeerAddress>): void => {
    this.accept(transportOf(stream, peer));
  };

  /** Returns this cluster's id, as used in the `bridge-path` user property of messages. Errors: MetaError. */
  clusterId(): Promise<string> {
    return this.#connections.deps.clusterId();
  }

  /**
   * Opens an in-process MQTT connection for a bridge, which connects with the reserved client id
   * `$bridge/<name>`. The bridge is exempt from authentication, access rules, rewrite rules, bans and rate limits, and
   * its session never expires. Returns undefined while the broker accepts no clients.
   */
  openLink(options: LinkOptions = {}): Duplex | undefined {
    check.object('options', options);
    if (this.#connections.state !== 'open') return undefined;
    const [here, there] = duplexPair({ highWaterMark: LINK_BYTES });
    const transport = transportOf(here, { address: 'bridge', scope: 'loopback' });
    const deps = bridgeLinkDeps(this.#connections.deps, this.#hookDeps, options, {
      presence: this.#options.engine.presence,
      streams: this.streams,
    });
    this.#connections.acceptBridge(transport, deps);
    return there;
  }

  redirectClients(choose: (client: ClientIdentity) => Redirect | undefined): number {
    return this.#connections.redirect(choose);
  }

  drain(options?: DrainOptions): Promise<void> {
    return this.#mover.drain(options);
  }

  serve(): Promise<void> {
    return this.#mover.serve();
  }

  rebalance(count: number, options?: RebalanceOptions): Promise<void> {
    return this.#mover.rebalance(count, options);
  }

  get hasAvailablePeer(): boolean {
    return this.#mover.hasAvailablePeer;
  }

  get hasHealthyPeer(): boolean {
    return this.#mover.hasHealthyPeer;
  }

  checkAccess(request: DryRunRequest): Promise<DryRunResult> {
    return this.access.checkAccess(request);
  }

  reconfigure(changes: ServerReconfiguration | QuotaReconfiguration): Promise<void> {
    return this.settings.reconfigure(changes);
  }

  async recheckPermissions(): Promise<void> {
    const { permissions, deferredCalls } = this.#connections.deps;
    if (permissions === undefined) return;
    permissions.changed();
    if (deferredCalls.isInHook) await Promise.resolve(); // a recheck changes the sessions of the current dispatch
    await this.#calls.track(this.#engine.recheckSubscriptions());
  }

  /** While other brokers have other access settings, this one deletes nothing that they would keep. */
  setAccessDifferences(differences: AccessDifferences): void {
    this.#connections.deps.permissions?.peers.update(differences);
  }

  /** The maximum session expiry applies to new connections. Errors: StorageError. */
  setRetention(retention: Retention): Promise<void> {
    const { sessionExpirySecondsMax } = retention;
    this.#connections.deps = {
      ...this.#connections.deps,
      limits: { ...this.#connections.deps.limits, sessionExpirySecondsMax },
    };
    return this.#calls.track(this.#engine.setRetention(retention));
  }

  /** The state of the TLS files, the password files and the JWT key file, which the broker reloads. */
  get files(): readonly FileStatus[] {
    return [...this.#listeners.all.flatMap(({ files }) => files ?? []), ...this.#access.files];
  }

  /** Whether a login exists, other than in `hooks`. By default, anonymous clients are then refused. */
  get hasLogins(): boolean {
    return this.#access.hasLogins || this.#aedes?.hasHandler('authenticate') === true;
  }

  /** The cause and remedy for each failing or overloaded service: the JWKS URL, the HTTP services, and the metadata. */
  get accessProblems(): readonly string[] {
    return this.#access.problems().concat(this.#bans.problem ?? []);
  }

  get streams(): StreamControl {
    return this.#engine.streams;
  }

  /** Reports and raises the number of message shards at runtime. */
  get publisherShards(): MessageShardControl {
    return this.#engine.publisherShards;
  }

  publish(message: ApplicationMessage): Promise<void> {
    return this.#pubSub.publish(message, 'application');
  }

  /** Like publish(), for plug-ins, which never wait behind the application. */
  publishAsBroker(message: ApplicationMessage): Promise<void> {
    return this.#pubSub.publish(message, 'broker');
  }

  publishAndShare(message: LocalMessage, onCopied: (copy: LocalMessage) => void, caller: Caller): Promise<void> {
    return this.#pubSub.publishAndShare(message, onCopied, caller);
  }

  publishAndReport(message: ApplicationMessage): Promise<'published' | 'not retained'> {
    return this.#pubSub.publishAndReport(message);
  }

  /**
   * Resolves to the topic and the delay with which publish() would publish the message. Rejects if it is invalid.
   */
  async checkPublish(
    message: ApplicationMessage,
  ): Promise<{ readonly topicName: string; readonly delaySeconds: number }> {
    const { topicName } = this.#pubSub.check(message);
    return requireDelayedTopic(topicName, this.#options.engine.delayMaxSeconds) ?? { topicName, delaySeconds: 0 };
  }

  subscribe(topicFilter: string, listener: MessageListener, from?: SubscriptionScope): () => void {
    return this.#pubSub.subscribe(topicFilter, listener, from);
  }

  consume(topicFilter: string, options: ConsumeOptions = {}): AsyncGenerator<StreamMessage, void, void> {
    return this.#engine.consume(topicFilter, options);
  }

  work(
    queue: string,
    topicFilter: string,
    handler: WorkHandler<Required<WorkContext>>,
    options?: WorkOptions,
  ): Promise<QueueWorker> {
    return this.#workers.start(queue, topicFilter, handler, options);
  }

  request(message: ApplicationMessage, options?: RequestOptions): Promise<Reply> {
    return this.#requests.requester.request(message, options);
  }

  reply(request: ReceivedRequest, payload: string | Uint8Array): Promise<void> {
    return this.#requests.responder.reply(request, payload);
  }

  close(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    let begin = (): void => {};
    const closed = new Promise<void>((resolve) => {
      begin = () => resolve(this.#closeAcceptors().finally(this.#closeComponents));
    });
    this.#closing = this.#calls.closeAfter(closed); // first, because a hook that hears of a disconnect may call close()
    this.#engine.stopWaiting();
    const { deferredCalls } = this.#connections.deps;
    if (deferredCalls.isEmpty) begin();
    else deferredCalls.run(begin); // the clients still get what was published before
    return this.#closing;
  }

  /**
   * Closes the broker when the signal aborts, or now if it is already aborted. Errors while closing are logged. Errors:
   * INVALID_ARGUMENT.
   */
  closeOn(signal: AbortSignal): void {
    check.signal('signal', check.object('signal', signal));
    const { logger } = this.#connections.deps;
    const onAbort = (): void => {
      this.close().catch((error: unknown) => {
        logger.error({ error: errorMessage(error) }, 'the broker could not shut down gracefully');
      });
    };
    if (signal.aborted) {
      onAbort(); // an abort listener added now would never be called
      return;
    }
    signal.addEventListener('abort', onAbort, { once: true });
    this.#forgetSignals.push(() => signal.removeEventListener('abort', onAbort));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #closeAcceptors(): Promise<void> {
    const connections = this.#connections;
    connections.state = 'closing';
    this.#mover.cancel();
    connections.deps.closeQueue.beginShutdown();
    for (const forget of this.#forgetSignals) forget();
    this.#sys.close();
    const workersClosed = this.#workers.close()?.then(() => this.workerHost.close()) ?? this.workerHost.close();
    const requestsClosed = Promise.resolve(workersClosed).then(() => this.#requests.requester.close());
    for (const reader of connections.readers) reader.close();
    const listeners = this.#listeners.close();
    const emptied = connections.emptied();
    const untilMs = this.#willsUntilMs?.() ?? Number.POSITIVE_INFINITY;
    // A message is delivered once it is stored, so a client that is disconnected earlier would miss it.
    const { clock } = connections.deps;
    const drained = connections.all.size > 0 && clock.now() < untilMs ? this.#pubSub.drain() : undefined;
    if (drained !== undefined) await waitAtMost(clock, CLOSE_ANSWERS_MS_MAX, drained);
    await this.#engine.disconnectForShutdown(() => connections.disconnectAll(untilMs), untilMs);
    if (connections.all.size > 0) await emptied;
    connections.sockets.close();
    await Promise.all([...listeners, requestsClosed]);
    if (this.#aedes !== undefined) await this.#aedes.onBrokerClosed();
    connections.onClosed();
  }
}
