// A running broker: its listeners and connections, and its public API. composition-root/ creates it.

import { type Duplex, duplexPair } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { assert } from '@robustmq/stdx/assert';
import { ChurnSet } from '@robustmq/stdx/churn-map';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { PendingCalls } from '@robustmq/stdx/pending-calls';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import type { AclDefault } from './access/acl.js';
import { claimsIn } from './access/acl-rule.js';
import { storedRuleWarnings } from './access/acl-rule-warnings.js';
import type { LoginClaims, PreviousRules } from './access/auth-options.js';
import type { Access } from './access/auth-setup.js';
import { type ClientIdentity, OFFLINE_CLIENT } from './access/authorizer.js';
import type { BanEnforcer } from './access/ban-enforcer.js';
import type { Ban } from './access/ban-record-codec.js';
import { clientKind } from './access/client-kinds.js';
import type { AccessDifferences } from './access/peer-access.js';
import { identityOf } from './access/policy-permissions.js';
import type { Awaited } from './access/provisional-denials.js';
import type { ListenerRevocations } from './access/revocation-tracker.js';
import { type BrokerAedes, hostedAedes } from './api/aedes/broker-aedes.js';
import { checkClient, checkDrainOptions, checkTransport } from './api/in-process/broker-arguments.js';
import type { InProcessPubSub } from './api/in-process/in-process-pubsub.js';
import { registerClusterMetrics } from './api/metrics/cluster-metrics.js';
import { registerBrokerMetrics, registerListenerMetrics, registerQuotaMetrics } from './api/metrics/metrics.js';
import { registerShareGroupMetrics } from './api/metrics/share-group-metrics.js';
import { connectionLimits, type ResolvedBrokerOptions, resolveLimits } from './api/options/options.js';
import type { BrokerNumbers } from './api/sys/broker-stats.js';
import { BROKER_VERSION } from './api/sys/broker-version.js';
import { SysTopics } from './api/sys/sys-topics.js';
import { WorkerHost } from './api/workers/worker-host.js';
import { WorkerSet } from './api/workers/worker-set.js';
import type { QueueWorker, WorkContext, WorkHandler, WorkOptions } from './api/workers/worker-types.js';
import type { Broker, ListenerAddress, QuotaReconfiguration, Reconfiguration } from './broker.js';
import type { Feature } from './cluster/broker-list.js';
import { type DryRunRequest, type DryRunResult, dryRunRequest } from './connection/authorization-dry-run.js';
import type { ClientReader } from './connection/client-reader.js';
import { Connection } from './connection/connection.js';
import type { ConnectionDeps } from './connection/connection-deps.js';
import { excludeOnChange } from './connection/disconnect-revoked-clients.js';
import {
  type DrainOptions,
  drainBroker,
  type PeerAvailability,
  type RebalanceOptions,
  rebalanceClients,
} from './connection/drain.js';
import type { HookRunnerDeps } from './connection/hook-runner.js';
import { bridgeLinkDeps, type LinkOptions } from './connection/in-process-bridge-connection.js';
import { createReaders, type Readers } from './connection/readers.js';
import { isRedirect, type Redirect } from './connection/server-redirect.js';
import type {
  BrokerClusterStatus,
  EngineStats,
  MessageShardControl,
  StreamControl,
} from './engine/contract/engine-contract.js';
import type { Engine } from './engine.js';
import { ConnectLimiter, type LimitRefusal, type ListenerLoad } from './limits/connect-limiter.js';
import type { LimitName } from './limits/limit-violation-reporter.js';
import { LoginAllowance } from './limits/login-pacer.js';
import { OpenSocketLimiter } from './limits/open-socket-limiter.js';
import { CONNECTION_OPTIONS } from './limits/option-tables.js';
import type { ProtocolCheck } from './limits/protocol-checks.js';
import { type Quota, resolveQuotas } from './limits/quota-options.js';
import type { AccountQuery, QuotaTable } from './limits/quota-table.js';
import { refusalLog } from './limits/refused-connection-log.js';
import { type AttachOptions, attachTo, type WebServer } from './network/transport/attach-websocket.js';
import { transportOf } from './network/transport/duplex-stream-adapter.js';
import type { Listener, OpenListener, OpenListenerDeps } from './network/transport/listener-interface.js';
import type { ResolvedListener } from './network/transport/listener-options.js';
import { SharedPortDetector } from './network/transport/shared-port-detector.js';
import { StreamTransport } from './network/transport/stream-transport.js';
import { ThrottleReporter } from './network/transport/throttle-reporter.js';
import type { ClientTransport, PeerAddress } from './network/transport/transport.js';
import type { PermissionChanges } from './operations/admin/acl-change-preview.js';
import type { EngineQueries } from './operations/admin/engine-queries.js';
import type { QueueManager } from './operations/admin/queue-admin.js';
import type { PreviewedDeletion } from './operations/backlog/deletion-preview.js';
import type { ApplicationMessage } from './protocol/application-message.js';
import { bridgedTopicOf, originalTopicOf } from './protocol/dead-letter-format.js';
import { requireDelayedTopic } from './protocol/delayed-topic.js';
import { check, checkOption, checkStrings, MqttError } from './protocol/errors.js';
import { ReasonCode } from './protocol/reason-codes.js';
import type { ConsumeOptions, StreamMessage } from './publishing/streams/in-process-consumers.js';
import type { LocalMessage, MessageListener, SubscriptionScope } from './sessions/delivery/in-process-message-types.js';
import type { QueueOptions } from './sessions/routing/share-group-policy.js';
import { USE_QUEUES } from './sessions/routing/share-group-policy.js';
import type { Retention } from './storage/uptime/retention-settings.js';

/** Without `name`, `rules` replace the configured rules. */
interface RuleChange {
  readonly name?: string | undefined;
  readonly rules: readonly string[];
  readonly default?: AclDefault | undefined;
  readonly previous?: PreviousRules | undefined;
  readonly claims?: LoginClaims | undefined;
}

export interface ServerReconfiguration extends Reconfiguration {
  /** Replaces `auth.acl.default`. Default: unchanged. */
  readonly aclDefault?: AclDefault;
  /** Replaces `auth.acl.previous`. Default: none. */
  readonly previousRules?: PreviousRules | undefined;
  /** The claims of the running logins, which may only grow. Default: unchanged. */
  readonly claims?: LoginClaims;
}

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

/** The maximum number of refused connections awaiting a CONNACK. Further ones are closed without a response. */
const REFUSING_MAX = 64;

/** How long close() waits for storage to answer a publisher. A shutdown has further steps. */
const CLOSE_ANSWERS_MS_MAX = 2_000;

function disconnectAtShutdown(connection: Connection): void {
  const disconnect = (): void => connection.disconnect(ReasonCode.serverShuttingDown, 'operator');
  if (connection.resendsUnstored) connection.afterAnswering(disconnect, CLOSE_ANSWERS_MS_MAX);
  else disconnect();
}

/** Applications get it as a Broker. The other members are for the server. */
export class RunningBroker implements Broker {
  /** Serves streams over another protocol than MQTT. */
  readonly readers: Readers;
  /** Serves workers that outlive this broker. */
  readonly workerHost: WorkerHost;
  readonly #workers: WorkerSet;
  #aedes: BrokerAedes<Broker> | undefined;
  readonly #engine: Engine;
  readonly #pubSub: InProcessPubSub;
  readonly #calls: PendingCalls;
  readonly #closeComponents: () => Promise<void>;
  readonly #options: ResolvedBrokerOptions;
  readonly #hookDeps: HookRunnerDeps;
  /** Used for new connections. Open connections keep the object that they were created with. */
  #connectionDeps: ConnectionDeps;
  readonly #sys: SysTopics;
  readonly #access: Access;
  readonly #bans: BanEnforcer;
  readonly #quotas: QuotaTable;
  readonly #connections: ChurnSet<Connection>;
  readonly #readers = new Set<ClientReader>();
  readonly #listeners: Listener[] = [];
  /** The connection count of each listener, which continues when serve() reopens the listener. */
  readonly #loads: ListenerLoad[] = [];
  /** The revocation lists of each listener, which also apply to its clients from before a drain. */
  readonly #revocationLists: (ListenerRevocations | undefined)[] = [];
  /** Detach functions returned by attachWebSocket(). */
  readonly #attached = new Set<() => void>();
  readonly #sockets: OpenSocketLimiter;
  readonly #allowance: LoginAllowance;
  readonly #throttling: ThrottleReporter;
  readonly #willsUntilMs: BrokerDeps['willsUntilMs'];
  readonly #sharedPorts: SharedPortDetector;
  readonly #openListener: OpenListener;
  /** `drained` means that the broker accepts no clients until serve() is called. */
  #state: 'open' | 'drained' | 'closing' | 'closed' = 'open';
  /** Aborted to cancel the drain in progress. */
  #drainAbort: AbortController | undefined;
  /** The drains that wait for workers. */
  readonly #workerWatchers = new Set<(worker: Connection) => void>();
  #drained: Promise<void> = Promise.resolve();
  #connectLimiter: ConnectLimiter;
  #rejected = 0;
  /** Refused connections that have not sent CONNECT yet. They are included in `#connections`. */
  #refusing = 0;
  #onEmpty: (() => void) | undefined;
  #closing: Promise<void> | undefined;
  /** Functions that remove the abort listeners added by closeOn(). */
  readonly #forgetSignals: (() => void)[] = [];

  readonly #forget = (connection: Connection): void => {
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onEmpty?.();
  };

  readonly #onWorker = (worker: Connection): void => {
    for (const watcher of this.#workerWatchers) watcher(worker);
  };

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
    this.#quotas = deps.quotas;
    this.#openListener = deps.openListener;
    this.#sharedPorts = new SharedPortDetector(logger, { hasPeers: engine.cluster !== undefined });
    this.#connections = new ChurnSet();
    this.#connectLimiter = new ConnectLimiter(options.connects, clock);
    this.#sockets = new OpenSocketLimiter(
      options.connects.connectionsMax + REFUSING_MAX,
      (address, limit) => this.#countRejected(limit, address),
      deps.socketCapacity,
    );
    this.#allowance = new LoginAllowance(connectionDeps.loginPacer.request);
    this.#throttling = new ThrottleReporter(logger);
    this.#willsUntilMs = deps.willsUntilMs;
    this.#connectionDeps = connectionDeps;
    excludeOnChange(this.#connections, this.#readers, connectionDeps, (clientId, cause) =>
      engine.admin.deletions.beforeDisconnect(clientId, cause),
    );
    this.readers = createReaders(engine.streamReader, {
      connections: connectionDeps,
      mayShare: (client, topicFilter) => this.#access.acl.mayShare(client, topicFilter),
      isClosed: () => this.#state === 'closing' || this.#state === 'closed',
      open: this.#readers,
      throttling: this.#throttling,
    });
    engine.admin.shareGroups.enforceConsumers(() => void this.recheckPermissions());
    this.workerHost = new WorkerHost(engine.admin.shareGroups, engine.workerRegistry);
    this.#workers = new WorkerSet({ clock, logger, withHost: (act) => act(this.workerHost) });
    const numbers: BrokerNumbers = {
      counters,
      flushScheduler,
      readScheduler,
      inboundMemory,
      limitReporter,
      checks,
      connections: () => this.connectionCount,
      connectionsRejected: () => this.#rejected,
      engine: () => engine.stats,
    };
    registerClusterMetrics(metrics, () => engine.clusterNumbers);
    registerBrokerMetrics(metrics, numbers);
    registerShareGroupMetrics(metrics, engine.admin.shareGroups);
    registerListenerMetrics(metrics, this.#loads, this.#throttling);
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
      for (const [i, listener] of options.listeners.entries())
        broker.#listeners.push(await broker.#listen(listener, i));
      for (const listener of broker.#listeners)
        if (listener.kind === 'quic') await broker.#sharedPorts.checkQuic(listener);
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
    const { extension, permissions } = this.#connectionDeps;
    this.#aedes = aedes;
    extension.current = aedes.attach(this, { connections: this.#connectionDeps, timeoutMs: this.#hookDeps.timeoutMs });
    if (!aedes.isStandalone) permissions?.add(aedes.authorizer);
    for (const connection of this.#connections) connection.joinExtension();
    for (const reader of this.#readers) reader.close(); // their clients log in again, through the handlers
    if (this.#state === 'closed') void aedes.onBrokerClosed();
    return aedes;
  }

  get addresses(): readonly ListenerAddress[] {
    return this.#listeners.map(({ kind, url, host, port }) => ({ kind, url, host, port }));
  }

  /** How often each limit was reached. */
  get limits(): { countOf(limit: LimitName): number } {
    return this.#connectionDeps.limitReporter;
  }

  /** How often clients violated each configurable protocol check. */
  get checks(): { countOf(check: ProtocolCheck, outcome: 'served' | 'refused'): number } {
    return this.#connectionDeps.checks;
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

  async checkAccess(request: DryRunRequest): Promise<DryRunResult> {
    checkClient('request', request);
    const isOfHook = 'claimedName' in request; // the client that a hook receives has further fields
    if (!isOfHook) check.known('checkAccess()', request, ['clientId', 'username', 'action', 'topic']);
    check.oneOf('request.action', request.action, ['publish', 'subscribe']);
    check.string('request.topic', request.topic);
    const identity = this.admin.identityOf(request.clientId);
    const known = identity?.username === request.username ? identity : undefined;
    const result = await this.#calls.track(dryRunRequest(this.#connectionDeps, request, known?.loginPermissions));
    return this.#access.hasLoginPermissions ? { ...result, login: known ? 'known' : 'unknown' } : result;
  }

  /**
   * Previews a rule change: reports which clients would gain or lose a permission. `rules` stands in for the rule set
   * that is stored under `name` in the metadata. An empty list previews deleting that set. `limit` bounds the listed
   * changes. Errors: INVALID_ARGUMENT, INVALID_OPTION.
   */
  async compareRules(
    ruleSet: { readonly name: string; readonly rules: readonly string[] },
    limit = 100,
  ): Promise<PermissionChanges> {
    const { name, rules } = check.object('ruleSet', ruleSet);
    check.string('name', name);
    checkStrings('rules', rules);
    if (limit !== Number.POSITIVE_INFINITY) check.integer('limit', limit);
    return await this.previewPermissions({ name, rules }, limit);
  }

  async previewPermissions(change: RuleChange, limit: number): Promise<PermissionChanges> {
    const compared = this.#compare(change);
    return compared ? await this.admin.comparePermissions({ ...compared, limit }) : { lost: [], gained: [], more: 0 };
  }

  /** Counts the messages that a rule change would delete. */
  async previewRules(
    name: string | undefined,
    rules: readonly string[],
    others?: Omit<RuleChange, 'name' | 'rules'>,
  ): Promise<PreviewedDeletion | undefined> {
    const compared = this.#compare({ ...others, name, rules });
    return compared && (await this.admin.deletionPreview.ofRules(compared));
  }

  /** Returns the ids of the connected clients that a change would deny provisionally, by what they await. */
  async previewDisconnects(
    change: RuleChange,
    queues: Readonly<Record<string, QueueOptions>>,
  ): Promise<Record<Awaited, Set<string>>> {
    const found = { restart: new Set<string>(), login: new Set<string>() };
    const compared = this.#compare(change);
    if (compared === undefined) return found;
    const { acl, provisional } = compared.after;
    acl.consumers = new Map(acl.consumers);
    for (const [name, { consumers }] of Object.entries(queues)) if (consumers) acl.consumers.set(name, consumers);
    const onProvisional = ({ clientId, peer }: ClientIdentity, awaited: Awaited | undefined): void => {
      if (awaited !== undefined && peer !== OFFLINE_CLIENT.peer) found[awaited].add(clientId);
    };
    await this.admin.comparePermissions({ ...compared, changed: [], limit: 0, onProvisional });
    for (const reader of this.#readers)
      for (const filter of reader.topicFilters) onProvisional(reader, provisional.ofSubscription(reader, filter));
    return found;
  }

  #compare({ name, rules, default: byDefault, previous, claims }: RuleChange) {
    const { permissions: before } = this.#connectionDeps;
    const { acl, changed } = this.#access.rulesWith(name, rules, byDefault, previous);
    return before && { before, after: before.under(acl, changed, claims && this.#access.newClaims?.(claims)), changed };
  }

  /** Returns the warnings that would involve the named set with these rules. Errors: INVALID_OPTION. */
  async previewRuleWarnings(
    name: string,
    rules: readonly string[],
  ): Promise<{ warnings: string[]; unknownClaims: string[] }> {
    const table = this.#access.rulesWith(name, rules).acl.rules;
    const used = table.rulesOf(name).flatMap(claimsIn);
    const unknownClaims = used.filter((claim) => !this.#access.claims?.includes(claim));
    return { warnings: await storedRuleWarnings(table, name, this.#connectionDeps.clock), unknownClaims };
  }

  /** Returns why the access rules do not let a user read a topic, if that is so. */
  whyUnreadable(username: string, topicName: string): string | undefined {
    return this.#access.acl.whyDenied(identityOf({ clientId: '', username }), 'subscribe', topicName);
  }

  /** Returns false for the topic of a dead letter whose original topic the user may not read. */
  mayReadOriginal(username: string, topicName: string): boolean {
    const original = originalTopicOf(topicName) ?? bridgedTopicOf(topicName);
    return original === undefined || this.whyUnreadable(username, original) === undefined;
  }

  /** Returns the ban that applies to this client, if any. Errors: INVALID_ARGUMENT. */
  findBan(client: Pick<DryRunRequest, 'clientId' | 'username'>): Ban | undefined {
    checkClient('client', client);
    return this.#bans.find({ address: '', ...client });
  }

  get cluster(): BrokerClusterStatus | undefined {
    return this.#engine.cluster;
  }

  /** The nodes of the brokers whose version lacks the feature. */
  nodesWithout(feature: Feature): number[] {
    return this.#engine.nodesWithout(feature);
  }

  get connectionCount(): number {
    assert(this.#refusing <= this.#connections.size, 'refused clients must be counted as connections');
    return this.#connections.size - this.#refusing;
  }

  /** The number of connections with input deferred to a later event-loop iteration. */
  get deferredConnectionCount(): number {
    return this.#connectionDeps.readScheduler.waiting;
  }

  accept(transport: ClientTransport): void {
    checkTransport(transport);
    if (transport instanceof StreamTransport) this.#sharedPorts.checkServer(transport.server);
    this.#accept(transport, undefined, { onClosed: this.#forget });
  }

  readonly acceptStream = (stream: Duplex, peer?: Partial<PeerAddress>): void => {
    this.accept(transportOf(stream, peer));
  };

  /** Returns this cluster's id, as used in the `bridge-path` user property of messages. Errors: MetaError. */
  clusterId(): Promise<string> {
    return this.#connectionDeps.clusterId();
  }

  /**
   * Opens an in-process MQTT connection for a bridge, which connects with the reserved client id
   * `$bridge/<name>`. The bridge is exempt from authentication, access rules, rewrite rules, bans and rate limits, and
   * its session never expires. Returns undefined while the broker accepts no clients.
   */
  openLink(options: LinkOptions = {}): Duplex | undefined {
    check.object('options', options);
    if (this.#state !== 'open') return undefined;
    const [here, there] = duplexPair({ highWaterMark: LINK_BYTES });
    const transport = transportOf(here, { address: 'bridge', scope: 'loopback' });
    const deps = bridgeLinkDeps(this.#connectionDeps, this.#hookDeps, options, {
      presence: this.#options.engine.presence,
      streams: this.streams,
    });
    this.#start(new Connection(transport, deps, { onClosed: this.#forget }));
    return there;
  }

  attachWebSocket(server: WebServer, options: AttachOptions = {}): () => void {
    if (this.#state === 'closing' || this.#state === 'closed')
      throw new MqttError('ENGINE_CLOSED', 'attachWebSocket() after close(): this broker is closed');
    const { limitReporter, clock } = this.#connectionDeps;
    const refusals = refusalLog(this.#connectionDeps.refusals, limitReporter);
    const accept = (transport: ClientTransport): void => {
      this.#sharedPorts.checkServer(server);
      this.accept(transport);
    };
    const detach = attachTo(server, options, {
      refusals,
      limitReporter,
      clock,
      packetBytes: this.#packetBytes(),
      accept,
    });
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
    origin: { readonly onClosed: (connection: Connection) => void; readonly listener?: string | undefined },
  ): void {
    if (this.#state !== 'open') {
      transport.destroy();
      return;
    }
    const refusal = this.#connectLimiter.check({
      address: transport.peer.address,
      open: this.connectionCount,
      load,
    });
    if (refusal !== undefined) {
      this.#refuse(transport, refusal);
      return;
    }
    if (load !== undefined) load.open++;
    assert(load === undefined || load.open <= load.connectionsMax, 'a listener must stay within its connection limit');
    this.#start(new Connection(transport, this.#connectionDeps, { ...origin, onWorker: this.#onWorker }));
  }

  #start(connection: Connection): void {
    this.#connections.add(connection);
    connection.start();
  }

  redirectClients(choose: (client: ClientIdentity) => Redirect | undefined): number {
    check.function('choose', choose);
    let sent = 0;
    for (const connection of this.#connections) {
      const redirect = connection.phase === 'attached' ? choose(connection) : undefined;
      if (redirect === undefined) continue;
      if (!isRedirect(redirect))
        throw new MqttError(
          'INVALID_OPTION',
          `redirectClients() got an invalid redirect for ${connection.clientId}: return undefined to keep the client, or { kind: 'now', serverReference: 'broker-2:8883' } to redirect it`,
        );
      connection.redirect(redirect);
      sent++;
    }
    return sent;
  }

  async drain(options: DrainOptions = {}): Promise<void> {
    checkDrainOptions('drain()', options);
    if (this.#state === 'open') this.#drained = this.#drain(options);
    else if (this.#state === 'drained' && this.#connections.size > 0)
      this.#drained = this.#drain({ ...options, delayMs: 0 }); // the listeners are already closed
    await this.#drained;
  }

  async #drain(options: DrainOptions): Promise<void> {
    this.#drainAbort?.abort();
    const leaving = new AbortController();
    this.#drainAbort = leaving;
    this.#engine.setClientAdmission('drained');
    const parts = {
      clock: this.#connectionDeps.clock,
      connections: this.#connections,
      peerAvailability: () => this.#peerAvailability(),
      isCongested: () => this.#connectionDeps.closeQueue.isCongested,
      watchWorkers: (watcher: (worker: Connection) => void) => {
        this.#workerWatchers.add(watcher);
        return () => void this.#workerWatchers.delete(watcher);
      },
      closeListeners: () => {
        this.#state = 'drained';
        // QUIC connections share the listening socket, so it stays open and new clients are refused individually.
        for (const listener of this.#listeners) if (listener.kind !== 'quic') void listener.close();
      },
    };
    await this.#calls.track(drainBroker(parts, options, leaving.signal));
  }

  async serve(): Promise<void> {
    this.#drainAbort?.abort();
    if (this.#state === 'drained') await this.#reopenListeners();
    if (this.#state === 'open') this.#engine.setClientAdmission('serving');
  }

  async #reopenListeners(): Promise<void> {
    const opened = new Map<number, Listener>();
    assert(this.#listeners.length === this.#options.listeners.length, 'each listener option must have one listener');
    try {
      for (const [i, listener] of this.#options.listeners.entries()) {
        const before = this.#listeners[i];
        if (before !== undefined && before.kind !== 'quic')
          opened.set(i, await this.#listen({ ...listener, port: before.port }, i));
      }
    } catch (error) {
      for (const listener of opened.values()) void listener.close();
      throw error;
    }
    for (const [i, listener] of opened) this.#listeners[i] = listener;
    this.#drainAbort?.abort(); // drain() may have been called meanwhile
    if (this.#state === 'drained') this.#state = 'open';
    else for (const listener of opened.values()) void listener.close(); // closed in the meantime
  }

  /**
   * Disconnects `count` clients so that they move to less loaded peers. Resolves when they have been notified. Errors:
   * INVALID_ARGUMENT.
   */
  async rebalance(count: number, options: RebalanceOptions = {}): Promise<void> {
    if (typeof count !== 'number' || !(count >= 0)) throw check.error('count', count, 'a number of clients');
    checkDrainOptions('rebalance()', options);
    const peerAvailability = () => (this.#state === 'open' ? this.#peerAvailability() : 'none');
    const { clock } = this.#connectionDeps;
    await this.#calls.track(
      rebalanceClients({ clock, connections: this.#connections, peerAvailability }, { ...options, count }),
    );
  }

  /** Whether at least one reachable peer accepts clients. */
  get hasAvailablePeer(): boolean {
    return this.#peerAvailability() === 'available';
  }

  #peerAvailability(): PeerAvailability {
    const { here, nodes = [], silent = [], drained = [] } = this.cluster ?? {};
    const taking = nodes.filter((node) => node !== here && !drained.includes(node));
    if (taking.length === 0) return 'none';
    return taking.every((node) => silent.includes(node)) ? 'unreachable' : 'available';
  }

  /** Whether at least one healthy peer accepts clients. */
  get hasHealthyPeer(): boolean {
    const { cluster: { drained = [] } = {}, clusterNumbers: { peers = [] } = {} } = this.#engine;
    return peers.some(({ node, isHeard, isImpaired }) => isHeard && !isImpaired && !drained.includes(node));
  }

  async recheckPermissions(): Promise<void> {
    const { permissions, deferredCalls } = this.#connectionDeps;
    if (permissions === undefined) return;
    permissions.changed();
    if (deferredCalls.isInHook) await Promise.resolve(); // a recheck changes the sessions of the current dispatch
    await this.#calls.track(this.#engine.recheckSubscriptions());
  }

  async reconfigure(changes: ServerReconfiguration | QuotaReconfiguration): Promise<void> {
    const { quotas: given } = check.object('changes', changes);
    check.known(
      'reconfigure()',
      changes,
      ['rules', 'aclDefault', 'previousRules', 'claims', 'limits', 'quotas', 'queues'],
      { shareGroups: USE_QUEUES },
    );
    const quotas = given === undefined ? undefined : this.#resolveQuotas(given);
    if (quotas !== undefined && Object.keys(changes).length === 1) return await this.#applyQuotas(quotas);
    const { rules, aclDefault, previousRules, claims, limits = {}, queues } = changes as ServerReconfiguration; // checked below
    checkStrings('rules', rules);
    check.object('limits', limits);
    checkOption.known('limits', limits, Object.keys(CONNECTION_OPTIONS));
    const { connects, engine } = this.#options;
    const { decoder } = this.#connectionDeps.limits;
    const resolved = resolveLimits(limits);
    const applyQueues = queues === undefined ? undefined : this.admin.shareGroups.prepare(queues);
    if (claims !== undefined) this.#addClaims(claims);
    await this.#access.reload(rules, aclDefault, previousRules);
    this.#connectLimiter = new ConnectLimiter(
      { ...resolved, connectionsMax: connects.connectionsMax },
      this.#connectionDeps.clock,
    );
    const { packetBytesMax, sessionExpirySecondsMax, rates } = this.#connectionDeps.limits;
    this.#connectionDeps = {
      ...this.#connectionDeps,
      limits: { ...connectionLimits(resolved, engine), packetBytesMax, sessionExpirySecondsMax, decoder },
    };
    if (!isDeepStrictEqual(rates, this.#connectionDeps.limits.rates))
      await this.#forEachConnection((connection) => connection.limitRates(this.#connectionDeps.limits.rates));
    if (quotas !== undefined) await this.#applyQuotas(quotas);
    await applyQueues?.();
    for (const listener of this.#listeners) await listener.renew?.();
  }

  #addClaims(claims: LoginClaims): void {
    const added = this.#access.newClaims?.(claims) ?? [];
    if (added.length === 0) return;
    this.#access.setClaims?.(claims);
    this.#connectionDeps.permissions?.provisional.onClaimsAdded(added, [...this.#connections, ...this.#readers]);
  }

  /** While other brokers have other access settings, this one deletes nothing that they would keep. */
  setAccessDifferences(differences: AccessDifferences): void {
    this.#connectionDeps.permissions?.peers.update(differences);
  }

  /** The maximum session expiry applies to new connections. Errors: StorageError. */
  setRetention(retention: Retention): Promise<void> {
    const { sessionExpirySecondsMax } = retention;
    this.#connectionDeps = {
      ...this.#connectionDeps,
      limits: { ...this.#connectionDeps.limits, sessionExpirySecondsMax },
    };
    return this.#calls.track(this.#engine.setRetention(retention));
  }

  #resolveQuotas(given: QuotaReconfiguration['quotas']): readonly Quota[] {
    return resolveQuotas(given, this.#access.claims ?? []);
  }

  async #applyQuotas(quotas: readonly Quota[]): Promise<void> {
    if (!this.#quotas.configure(quotas)) return;
    await this.#forEachConnection((connection) => connection.rejoinQuotas());
    await this.#quotas.recount();
  }

  #forEachConnection(visit: (connection: Connection) => void): Promise<void> {
    return forEachTimeSliced(this.#connectionDeps.clock, this.#connections, visit);
  }

  /** Lists the accounts that are nearest to a limit, and the names of all quotas. */
  async quotaAccounts(query: AccountQuery) {
    return { ...(await this.#quotas.list(query)), quotas: this.#quotas.names };
  }

  /** The limits of quotas that have recently refused a message or a client, as settings. */
  get refusingQuotas(): readonly string[] {
    return this.#quotas.refusing();
  }

  /** Counts, for each changed quota, the accounts that use more than it would allow. Errors: INVALID_OPTION. */
  previewQuotas(quotas: QuotaReconfiguration['quotas']): Promise<ReadonlyMap<string, number>> {
    const clients = [...this.#connections].filter(
      ({ phase, clientId }) => phase === 'attached' && clientKind(clientId).hasQuota,
    );
    return this.#quotas.preview(this.#resolveQuotas(quotas), clients);
  }

  /** The state of the TLS files, the password files and the JWT key file, which the broker reloads. */
  get files(): readonly FileStatus[] {
    return [...this.#listeners.flatMap(({ files }) => files ?? []), ...(this.#access.files ?? [])];
  }

  /** Whether a login exists, other than in `hooks`. By default, anonymous clients are then refused. */
  get hasLogins(): boolean {
    return this.#access.hasLogins || this.#aedes?.hasHandler('authenticate') === true;
  }

  /** The cause and remedy for each failing or overloaded service: the JWKS URL, the HTTP services, and the metadata. */
  get accessProblems(): readonly string[] {
    return this.#access
      .problems()
      .concat(this.#bans.problem ?? [], this.#connectionDeps.permissions?.provisional.problem ?? []);
  }

  get streams(): StreamControl {
    return this.#engine.streams;
  }

  /** Reports and raises the number of message shards at runtime. */
  get publisherShards(): MessageShardControl {
    return this.#engine.publisherShards;
  }

  publish(message: ApplicationMessage): Promise<void> {
    return this.#pubSub.publish(message);
  }

  publishAndShare(message: LocalMessage, onCopied: (copy: LocalMessage) => void): Promise<void> {
    return this.#pubSub.publishAndShare(message, onCopied);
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

  close(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    let begin = (): void => {};
    const closed = new Promise<void>((resolve) => {
      begin = () => resolve(this.#closeAcceptors().finally(this.#closeComponents));
    });
    this.#closing = this.#calls.closeAfter(closed); // first, because a hook that hears of a disconnect may call close()
    const { deferredCalls } = this.#connectionDeps;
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
    const { logger } = this.#connectionDeps;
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
    this.#state = 'closing';
    this.#drainAbort?.abort();
    this.#connectionDeps.closeQueue.beginShutdown();
    for (const forget of this.#forgetSignals) forget();
    for (const detach of this.#attached) detach();
    this.#sys.close();
    this.#sharedPorts.close();
    const workersClosed = this.#workers.close()?.then(() => this.workerHost.close()) ?? this.workerHost.close();
    for (const reader of this.#readers) reader.close();
    const listeners = this.#listeners.map((listener) => listener.close());
    const emptied = new Promise<void>((resolve) => {
      this.#onEmpty = resolve;
    });
    const untilMs = this.#willsUntilMs?.() ?? Number.POSITIVE_INFINITY;
    await this.#engine.disconnectForShutdown(() => this.#disconnectAll(untilMs), untilMs);
    if (this.#connections.size > 0) await emptied;
    this.#sockets.close();
    await Promise.all([...listeners, workersClosed]);
    if (this.#aedes !== undefined) await this.#aedes.onBrokerClosed();
    assert(this.#connections.size === 0, 'a closed broker must have no connections');
    assert(this.#refusing === 0, 'a closed broker must have no refused clients');
    this.#state = 'closed';
  }

  /** Without time left, nothing yields: a broker that has been replaced must not answer any client. */
  async #disconnectAll(untilMs: number): Promise<void> {
    if (this.#connectionDeps.clock.now() < untilMs) await this.#forEachConnection(disconnectAtShutdown);
    else for (const connection of this.#connections) disconnectAtShutdown(connection);
  }

  #listen(listener: ResolvedListener, index: number): Promise<Listener> {
    const { connectionsMax } = this.#options.connects;
    const load = this.#loads[index] ?? {
      name: listener.name ?? listener.kind,
      connectionsMax: listener.connectionsMax ?? connectionsMax,
      open: 0,
    };
    this.#loads[index] = load;
    const onClosed = (connection: Connection): void => {
      load.open--;
      assert(load.open >= 0, 'the connection count must not be negative');
      this.#forget(connection);
    };
    const { clock, logger, refusals, limits, limitReporter } = this.#connectionDeps;
    const origin = { onClosed, listener: listener.auth && listener.name };
    const lists = this.#revocationLists[index] ?? this.#connectionDeps.revocations?.forListener();
    this.#revocationLists[index] = lists;
    return this.#openListener(listener, {
      accept: (transport) => {
        lists?.add(transport.peer);
        this.#accept(transport, load, origin);
      },
      onRevocationList: lists?.replace,
      exclusive: this.cluster === undefined, // workers of node:cluster that share a port must share their messages
      clock,
      logger,
      refusals: refusalLog(refusals, limitReporter),
      connectTimeoutMs: limits.connectTimeoutMs,
      sockets: this.#sockets,
      allowance: this.#allowance,
      onThrottle: this.#throttling.forListener(load.name),
      requestCredits: this.#connectionDeps.loginPacer.request,
      backpressure: this.#access.backpressure,
      limitReporter,
      packetBytes: this.#packetBytes(),
    });
  }

  #packetBytes(): OpenListenerDeps['packetBytes'] {
    const { packetBytesMax: afterConnect, packetBytesMaxBeforeConnect: beforeConnect } =
      this.#connectionDeps.limits.decoder;
    return { afterConnect, beforeConnect };
  }

  #countRejected(limit: LimitName, address: string): void {
    this.#rejected++;
    this.#connectionDeps.limitReporter.report(limit, { address });
  }

  /** Refuses a connection. The client receives the reason unless too many refusals are already in progress. */
  #refuse(transport: ClientTransport, refusal: LimitRefusal): void {
    this.#countRejected(refusal.limit, transport.peer.address);
    if (this.#refusing >= REFUSING_MAX) {
      transport.destroy();
      return;
    }
    this.#refusing++;
    const onClosed = (connection: Connection): void => {
      this.#refusing--;
      assert(this.#refusing >= 0, 'the refusal count must not be negative');
      this.#forget(connection);
    };
    this.#start(new Connection(transport, this.#connectionDeps, { onClosed, limitRefusal: refusal }));
  }
}
