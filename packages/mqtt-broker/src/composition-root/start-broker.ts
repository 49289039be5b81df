// The composition root creates the components of a broker, connects them, and starts and closes them:
//
//   start-broker.ts        diagnostics, the cluster, access control, what connections share, and the Broker
//   create-engine.ts       the engine: the message path and sessions
//   load-stored-state.ts   the engine's stored state: messages, session records and cursors
//   startup-order.ts       starts the engine, and has the callbacks that `cursors` and `cluster` call
//   shutdown-order.ts      everything that is closed, in order
//
// Components are created in dependency order, and the comment above each one names its callers. A component calls only
// its arguments, and the objects below. If it must call a later component, it receives a callback, which no constructor
// calls. A component creates and closes its private helpers.
//
// The comments name callers by their variables in these files. A call from a private helper, or through a callback that
// a component receives here, counts as that component's. Calls that close a component are in shutdown-order.ts.
//
// For a component of the engine, a list has every public method, as `- callers: method(arguments), field`. A caller may
// omit an optional argument. tools/tidy/test/composition-root.test.ts compares the methods and the shutdown calls with
// the code. This file gives the main calls of its own components.
//
// `link` is a SessionPacketHandler, `port` its Connection, `at` a shard and an offset, `ends` an offset for each shard,
// `name` a share group's name and filter, `from` a peer or a start offset, and `epoch` one run of a broker.
//
// These objects exist once per client, so components create them:
//
//   Connection            The Broker creates it with an accepted transport and `connectionDeps`. The transport calls it
//                         with the client's bytes. It closes with its transport, or in Broker.close(). Its private
//                         helper PacketHandler decodes and authorizes the packets.
//   SessionPacketHandler  `connectCoordinator` creates it with the Session and `sessionPacketHandlerDeps`. The
//                         Connection calls it with each decoded packet after CONNECT. `lifecycle` detaches it when the
//                         Connection closes or is taken over.
//   Session               `factory` creates it for a CONNECT or from a stored record. `lifecycle` ends it when it
//                         expires, is replaced or moves to a peer. At shutdown it is only taken offline.
//   deliveries            `factory` creates a CleanSessionDelivery or a PersistentSessionDelivery for each Session. It
//                         queues and sends the messages, and ends with the Session.
//   SessionRecordWriter   `factory` creates one for each Session. It stores the Session in `sessionStore`, and ends
//                         with it or in lifecycle.close().
//   client reader         The Broker creates a ClientReader with `connectionDeps`, for a client that reads streams
//                         without MQTT. The caller of broker.readers.open() calls and closes it, as does
//                         Broker.close(). The caller of broker.readers.listen() closes the listeners of such clients.

import { randomBytes } from 'node:crypto';
import { keepClockSteps, type MetaClient } from '@robustmq/meta-raft/client';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import type { Prng } from '@robustmq/stdx/prng';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { type Access, openAccess } from '../access/auth-setup.js';
import { both, reservedTopicsAuthorizer } from '../access/authorizer.js';
import { BanEnforcer } from '../access/ban-enforcer.js';
import { DenialCause } from '../access/denial-cause.js';
import { FailClosedAuthorizer } from '../access/fail-closed-authorizer.js';
import { PolicyPermissions } from '../access/policy-permissions.js';
import type { BrokerAedes } from '../aedes/broker-aedes.js';
import { authenticationChains } from '../authentication-chains.js';
import { Broker } from '../broker.js';
import { ClusterFacade, type ClusterPlace } from '../cluster/cluster-facade.js';
import { singleNodeCluster } from '../cluster/single-node-cluster.js';
import type { BrokerHooks } from '../connection/broker-hooks.js';
import { ConnectDisconnectLog } from '../connection/connect-disconnect-log.js';
import { type ConnectionDeps, newConnectionCounters } from '../connection/connection-deps.js';
import { HookRunner, type HookRunnerDeps } from '../connection/hook-runner.js';
import { ReadScheduler } from '../connection/read-scheduler.js';
import { FlushScheduler } from '../delivery/flush-scheduler.js';
import { InboundMemoryBudget } from '../delivery/inbound-memory-budget.js';
import { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import { EventLog } from '../diagnostics/event-log.js';
import { PacketTraces } from '../diagnostics/packet-traces.js';
import { InProcessPubSub } from '../in-process-pubsub.js';
import { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { ProtocolChecks } from '../limits/protocol-checks.js';
import { TimeSlicedQueue } from '../limits/time-sliced-queue.js';
import { TimerWheel } from '../limits/timer-wheel.js';
import { lockStorages } from '../log/in-process-storage-lock.js';
import { clusterIdIn } from '../metadata/cluster-id.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import { type BrokerOptions, type ResolvedBrokerOptions, resolveBrokerOptions } from '../options.js';
import { plausibleClocks } from '../session-lifecycle/fallback-clock.js';
import type { OpenListener } from '../transport/listener-interface.js';
import { openListener } from '../transport/open-listener.js';
import { createEngine } from './create-engine.js';
import { type BrokerComponents, type Closable, closeBroker } from './shutdown-order.js';

export interface StartBrokerDeps {
  readonly clock: Clock;
  readonly logger?: Logger;
  readonly metrics?: MetricsRegistry;
  readonly hooks?: BrokerHooks;
  /** The message storage. Its durability determines what a QoS 1 or 2 acknowledgement guarantees. */
  readonly storage: ShardStorage;
  /**
   * Additional storages by name, referenced by `engine.storageRules` and streams. A storage that was used before must
   * still be passed, because it may contain queued messages.
   */
  readonly storages?: Readonly<Record<string, ShardStorage>>;
  /** The metadata store for subscriptions, users and other state. */
  readonly meta: MetaClient;
  /** The metadata store for sessions. Default: `meta`. */
  readonly sessions?: MetaClient;
  /**
   * For failover between brokers that each claim() the same storage. Returns the `clock.now()` time until which no
   * other broker can have taken over. After that time, the broker also stores messages that need no storage, because
   * only an append can detect a takeover. Default: there is no other broker.
   */
  readonly soleUntilMs?: () => number;
  /**
   * Like `soleUntilMs`, but measured by `clock.wallTime()`. Unlike `clock.now()`, that clock advances while the machine
   * is suspended. Default: a suspend is not detected.
   */
  readonly soleUntilWallMs?: () => number;
  /**
   * This broker's membership in a cluster of brokers that share storage and metadata. startBroker() claims the
   * storages, which must have `capabilities.manyWriters`. Default: there is no other broker.
   */
  readonly cluster?: ClusterPlace;
  /**
   * The machines whose clocks produced the stored timestamps. With `this machine`, a clock that is days behind those
   * timestamps is treated as not set. Default: `several machines` with `cluster`, otherwise `this machine`.
   */
  readonly datedBy?: 'this machine' | 'several machines';
  /**
   * Whether a session write may wait up to 10 ms to share a transaction with others. That saves CPU time if the
   * metadata is replicated. Default: false.
   */
  readonly gathersWrites?: boolean;
  /** Whether the caller logs and stores the steps of `clock`, with keepClockSteps(). Default: the broker does. */
  readonly keepsClockSteps?: boolean;
  /** Called with a startup progress message after each page of stored data is read. */
  readonly onProgress?: ((text: string) => void) | undefined;
  /**
   * Called at startup and after access rule changes, with warnings for all active entries that are ambiguous or never
   * apply.
   */
  readonly onWarnings?: (warnings: readonly string[]) => void;
  /** Chooses the members of shared subscriptions. Default: a fixed seed. */
  readonly prng?: Prng;
  /**
   * Client bans. Default: the bans in `meta`. The broker closes them, also after a failed start, unless that fails
   * before access control begins to open: on invalid options, a storage in use, or while the clocks are set up. The
   * caller must then close them.
   */
  readonly bans?: BanEnforcer;
  /** Generates an id for a client that sends none. Default: 16 random bytes. */
  readonly newClientId?: () => string;
  /** The log level for refused connections and denied requests. Default `info`. */
  readonly refusalsAt?: 'info' | 'warn';
  /** The instance of `robustmq/aedes` that starts this broker. Default: one is created on first use. */
  readonly aedesInstance?: Pick<BrokerAedes, 'attach'> | undefined;
  /** Opens the listeners of the options. Default: in this process. */
  readonly openListener?: OpenListener | undefined;
  /** Awaited before the listeners open, so that bridges subscribe before any client can publish. */
  readonly beforeListening?: ((broker: Broker) => Promise<void>) | undefined;
  /** Releases resources that were opened for this broker. close() awaits it last. A failed start does not call it. */
  readonly onClosed?: () => Promise<void>;
  /** @deprecated Internal. Records which limits were reached. */
  readonly reached?: LimitViolationReporter;
  /** @deprecated Has no effect. */
  readonly access?: Access;
  /** @deprecated Has no effect. */
  readonly rights?: PolicyPermissions;
  /** @deprecated Has no effect. */
  readonly ownership?: ReplacedBrokerCheck;
  /** @deprecated Has no effect. */
  readonly waiting?: OutboundMemoryPool;
  /** @deprecated Has no effect. */
  readonly clusterId?: () => Promise<string>;
}

/**
 * The minimum budget for the unsent bytes of all clients. It applies if the queue budget is smaller, because writes to
 * many clients are always in flight.
 */
const SOCKETS_BYTES_MIN = 16 * MiB;

/**
 * Starts a broker: recovers sessions and retained messages, then opens the listeners. The caller owns storage and
 * metadata, and must close them after the broker.
 *
 * Errors: INVALID_OPTION, STORAGE_IN_USE, ADDRESS_IN_USE, StorageError, MetaError.
 */
export async function startBroker(options: BrokerOptions, deps: StartBrokerDeps): Promise<Broker> {
  const resolved = resolveBrokerOptions(options);
  for (const warning of resolved.warnings) deps.logger?.warn(warning);
  // Keeps a second broker of this process off the same storages. Only closeBroker() calls it: release().
  const storageLock = lockStorages([deps.storage, ...Object.values(deps.storages ?? {})], {
    tenant: resolved.engine.tenant,
    succeeds: deps.soleUntilMs !== undefined || deps.cluster !== undefined,
  });
  const opened: BrokerComponents = { storageLock };
  try {
    return await openBroker(resolved, deps, opened);
  } catch (error) {
    await closeBroker(opened);
    throw error;
  }
}

async function openBroker(
  options: ResolvedBrokerOptions,
  deps: StartBrokerDeps,
  opened: BrokerComponents,
): Promise<Broker> {
  const { storage, storages, meta, logger = nullLogger, metrics = nullMetrics, hooks = {}, prng, onProgress } = deps;
  const { cluster: place, datedBy = place === undefined ? 'this machine' : 'several machines' } = deps;
  const { soleUntilMs, soleUntilWallMs } = deps;
  const { auth, permissionTimeoutMs, limits, listeners, topics } = options;
  const { tenant } = options.engine;
  const sessionMeta = deps.sessions ?? meta;

  // The clock calls it with each step of the system time, which it logs and stores.
  if (!deps.keepsClockSteps)
    opened.clockSteps = await keepClockSteps({ meta, clock: deps.clock, node: place?.node ?? 1 }, logger);
  // These clocks are corrected if the system time is implausible. The engine gets `stored`; this file uses `access`.
  const clocks = await plausibleClocks(deps.clock, { storage, meta: sessionMeta, tenant, logger, datedBy });
  const clock = clocks.access;

  // Diagnostics.

  // The admin API calls begin(options) and end(id) through queries (broker.insight). While a trace runs, connections
  // (through flushScheduler), events, and publishPath and each sender of a PUBLISH (through stats) record packets with
  // note(client, entry) or publish(client, way, message).
  const traces = deps.reached?.events.traces ?? new PacketTraces(clock);
  // limitReporter, connectionLog, stats, clientIdTakeover, recheck, silence and rewindClient() call add(kind, fields).
  // So do connections, client readers, listeners and the aedes API, for refusals (through limitReporter). queries calls
  // find(query).
  const events = deps.reached?.events ?? new EventLog(clock, traces);
  // The Broker, listeners, connections and cluster call report(limit, who), and in the engine so do retained,
  // delayedStore, reader, stats, subscriptions, connectCoordinator and SessionPacketHandler. `metrics` and
  // broker.limits read the counts.
  const limitReporter = deps.reached ?? new LimitViolationReporter(clock, logger, events);

  // The cluster, access control and the engine.

  const claimed = [storage, ...Object.values(storages ?? {})];
  // cluster creates the membership with its lease in join(), and the connections to the peers in start(). Apart from
  // `ownership` below, its callers are in the engine:
  //   join and start        loadStoredState() with join(conditions, report), startEngine() with start(peerHandlers),
  //                         whenReady() and serve()
  //   read the broker list  lowWatermarks, checkpoints, groups, exclusive, silence, delayed, lifecycle, adoption,
  //                         fetcher, streamChanges, Engine
  //   use its metadata      loadStoredState(), sessionStore, lowWatermarks, handoverRecord, groupNames, exclusive,
  //                         writeTimeout
  //   reach the peers       dispatcher (for publishPath) with subscribedPeers(topic, isShared), groups and silence with
  //                         peerOf(epoch), retained with awaitRetainedWrites()
  //   announce filters      subscriptions, changedSubscriptions and Engine, with announcer.hold(filter, kind) and
  //                         announcer.release(filter, kind)
  //   take over client ids  connectCoordinator with takeover.begin(clientId, ticket), fetcher with
  //                         takeover.request(request, ticket), lifecycle
  //   change the list       adoption with forget(epoch), streamChanges with reportStreams(report), Engine with
  //                         acceptClients(answer)
  //   share backpressure    queueBudget, and the backlogs of retained, delayedStore and publishPath (newBacklog)
  // A single-node cluster uses the caller's uncorrected clock, because `soleUntilWallMs` is measured on that clock.
  const cluster = place
    ? new ClusterFacade(place, { meta, sessionMeta, storages: claimed, clock, logger, limitReporter })
    : singleNodeCluster({ clock: deps.clock, logger, limitReporter, soleUntilMs, soleUntilWallMs });
  opened.cluster = cluster;
  // Connections, SessionPacketHandler and publishPath call refresh() before they process packets, to learn whether
  // this broker was replaced. publishPath also stores more messages while that is uncertain.
  const ownership = cluster.ownershipCheck();
  // Connections keep their unsent bytes here (through flushScheduler), with take() and give(block), or hold(buffer) and
  // release(buffer). queueBudget adds its queued bytes. Connections and largeMessages read `share`, and `metrics` the
  // totals.
  const outboundMemory = new OutboundMemoryPool(clock, Math.max(options.engine.queuedNodeBytesMax, SOCKETS_BYTES_MIN));
  opened.outboundMemory = outboundMemory;

  // access has the authentication methods and the ACL, and watches their files and metadata. `authenticate`,
  // `enhanced`, authorizer, permissions and denialCause call those. The Broker calls reload(rules),
  // rulesWith(name, rules) for a preview and acl.mayShare(client, filter) for a client reader, and reads `files`.
  // reportWarnings() calls warnings(). Connections and client readers call
  // removedUsers.isRemovedSince(generation, username), and `removedUsers` tells the Broker when connected clients must
  // be checked again.
  // Connections and client readers call bans.find({ clientId, username, address }), and count(ban) if they enforce it.
  // Connections call ended(clientId), which detects flapping and stores a ban. The Broker calls find(client) for
  // banOf(), and onChange(listener) to have the connected clients checked after a new ban. `metrics` reads the counts
  // of known, enforced and flapping bans.
  const [access, bans] = await bothOpen(
    openAccess(auth, {
      meta,
      tenant,
      clock,
      logger,
      metrics,
      listeners,
      permissionTimeoutMs,
      admissionTimeoutMs: limits.admissionTimeoutMs,
      onProgress,
    }),
    deps.bans ?? BanEnforcer.open(options.flapping, { meta, tenant, clock, logger, metrics, onProgress }),
  );
  opened.access = access;
  opened.bans = bans;
  // Says whether an earlier permission still holds. wills and delayed call mayPublish(who, message) when it is due;
  // recheck, SessionPacketHandler and connections maySubscribe(client, filter, request); deliveries, client readers,
  // recheck, rewindClient() and queries mayRead(client, topic). Connections also watch `changes`. A rule change and
  // broker.recheckPermissions() call changed(). The Broker calls add(authorizer) for the aedes API, and has queries
  // compare it with previewed rules.
  const permissions = new PolicyPermissions(access.acl, hooks.authorizer);

  // Connections call drawTicket() and attach(request) for their CONNECT. pubSub calls publish(message) and
  // subscribe(filter, listener, from). The `$SYS` topics call publish(message), and they and `metrics` read statistics.
  // A rule change and the Broker call recheckSubscriptions(). The Broker calls acceptClients(answer) to drain or serve,
  // and exposes consume(filter, options), `streams`, `streamReader`, `insight`, `stats` and `cluster`.
  const engine = await createEngine(options.engine, {
    storage,
    storages,
    meta,
    sessionMeta,
    clock: clocks.stored,
    logger,
    traces,
    events,
    limitReporter,
    ownership,
    outboundMemory,
    permissions,
    cluster,
    gathersWrites: deps.gathersWrites,
    seed: prng && String(prng.between(0, Number.MAX_SAFE_INTEGER)),
    onProgress,
  });
  opened.engine = engine;
  const reportWarnings = () => deps.onWarnings?.([...options.warnings, ...access.warnings()]);
  reportWarnings();
  access.onRules(() => {
    reportWarnings();
    permissions.changed();
    engine.recheckSubscriptions();
  });

  const { durability } = storage.capabilities;
  // The Broker calls publish(message) and subscribe(filter, listener, from). It validates the arguments for the engine.
  const pubSub = new InProcessPubSub(engine, { limits: limits.topics, clock, logger, durability });
  opened.pubSub = pubSub;

  // What connections share. Only connections call these, unless a comment names another caller.

  // Connections and client readers call authenticate(credentials), as does the aedes API, and enhanced(peer) for the
  // methods that a listener offers. Both use the methods of `access`, then of `hooks`.
  const { authenticate, enhanced } = authenticationChains({ auth, listeners, access, hooks });
  const configured = both(reservedTopicsAuthorizer, access.authorizer);
  // Connections call mayPublish(client, packet) for a PUBLISH or will. They, client readers and the aedes API call
  // maySubscribe(client, request), and broker.judge() calls both. The connection of a bridge gets its own authorizer.
  const authorizer = new FailClosedAuthorizer({
    authorizer: hooks.authorizer ? both(configured, hooks.authorizer) : configured,
    clock,
    logger,
    timeoutMs: permissionTimeoutMs,
  });
  // Connections, client readers and broker.judge() call of(client, request) to learn why it was denied. The aedes API
  // supplies its own reasons with explain(client, request, why), which takeExplanation(client, request) returns.
  const denialCause = new DenialCause(access.acl);
  const hookDeps: HookRunnerDeps = { hooks, clock, logger, timeoutMs: permissionTimeoutMs };
  // Connections and client readers call it at each step that the application has a hook for, such as
  // connect(client, request), publish(client, packet) and subscribe(client, request). A bridge gets its own.
  const hookRunner = new HookRunner(hookDeps);
  // set(deadline, ticks) and cancel(deadline), for the next deadline of a connection, such as its keep-alive.
  const timerWheel = new TimerWheel(clock);
  opened.timerWheel = timerWheel;
  // schedule(writeBuffer) flushes that buffer at the end of the event-loop iteration. dispatcher calls flushAll()
  // during a fan-out. `metrics` and the `$SYS` topics read its counters.
  const flushScheduler = new FlushScheduler(clock, outboundMemory, traces);
  // requestQuota(reader), before input is processed, asks for a share of the event-loop iteration. The Broker and
  // `metrics` read its counts.
  const readScheduler = new ReadScheduler(clock);
  // add(work) queues the cleanup of a closed socket, which runs when there is time.
  const closeQueue = new TimeSlicedQueue(clock);
  // request(reader, bytes) before a large packet is buffered, and release(reader) afterwards. `metrics` reads the
  // total.
  const inboundMemory = new InboundMemoryBudget(clock, limits.largePacketsBytesMax);
  opened.inboundMemory = inboundMemory;
  // connected(client, { sessionPresent }), refused(client, why), ended(client, end) and closedFor(error, client).
  const connectionLog = new ConnectDisconnectLog(clock, logger, events);
  // tolerates(check, who) and warn(check, who), for a violation of a protocol rule that may be only a warning.
  // broker.checks and `metrics` read the counts.
  const checks = new ProtocolChecks(options.checks, { clock, logger });
  const level = deps.refusalsAt ?? 'info';
  // One object, so that each connection holds one reference instead of thirty. `refusals` and `denials` are called with
  // say(fields, message).
  const connectionDeps: ConnectionDeps = {
    serves: 'clients',
    engine,
    authenticate,
    clientIds: new Map(Object.entries(auth.clientIds ?? {})),
    extension: { current: undefined }, // the Broker sets it when the aedes API is first used
    enhanced,
    permissions,
    authorizer,
    hooks: hookRunner,
    topics,
    timerWheel,
    flushScheduler,
    readScheduler,
    closeQueue,
    inboundMemory,
    clock,
    logger,
    connectionLog,
    refusals: new LimitedLog(clock, logger, { level }), // the Broker, listeners and client readers also write to it
    denials: new LimitedLog(clock, logger, { level }), // client readers and the aedes API also write to it
    denialCause,
    bans,
    removedUsers: access.removedUsers,
    ownership,
    limitReporter,
    checks,
    limits,
    counters: newConnectionCounters(), // `metrics` and the `$SYS` topics read them
    clusterId: clusterIdIn(meta), // broker.clusterId() also calls it
    // Client readers also call it, and also read `clientIds` and `extension`.
    newClientId: deps.newClientId ?? (() => `auto-${randomBytes(16).toString('base64url')}`),
  };

  // The application calls the Broker, and closes it. The Broker creates and closes what comes and goes while it runs:
  //   - a listener for each of `options.listeners`, in order. openListener() receives these options, `clock`, `logger`,
  //     `refusals`, `limitReporter`, the socket and packet limits, and the callback for each accepted transport;
  //   - a Connection for each client or bridge, and a ClientReader for each broker.readers.open();
  //   - the aedes API, with `hookDeps`, on first use.
  // It also owns the `$SYS` topics and their timer. They and `metrics` read the counters of `engine` and
  // `connectionDeps`.
  return await Broker.open(options, {
    engine,
    pubSub,
    access,
    bans,
    connectionDeps,
    hookDeps,
    metrics,
    openListener: deps.openListener ?? openListener,
    aedesInstance: deps.aedesInstance,
    beforeListening: deps.beforeListening,
    closeComponents: () => closeBroker(opened).finally(() => deps.onClosed?.()),
  });
}

/** Awaits two components that are opening. If either fails to open, closes the other. */
async function bothOpen<A extends Closable, B extends Closable>(a: Promise<A>, b: B | Promise<B>): Promise<[A, B]> {
  try {
    return await Promise.all([a, b]);
  } catch (error) {
    for (const one of await Promise.allSettled([a, b])) if (one.status === 'fulfilled') one.value.close();
    throw error;
  }
}
