// The composition root creates the components of a broker, connects them, and starts and closes them:
//
//   start-broker.ts        diagnostics, the cluster, access control, what connections share, and the Broker
//   create-engine.ts       the engine: the message path and sessions
//   load-stored-state.ts   the engine's stored state: messages, session records and cursors
//   startup-order.ts       starts the engine, and has the callbacks that `cursors` and `cluster` call
//   shutdown-order.ts      everything that is closed, in order
//
// Components are created in dependency order. A component calls its arguments, the per-client objects below, and what
// those expose. For example, `dispatcher` gets the later `flushScheduler` from a connection's write buffer. Otherwise
// it reaches a later component through a callback, which no constructor calls. A component creates and closes its
// private helpers.
//
// The comment above a component gives its purpose, the calls that shutdown-order.ts makes ("Shutdown"), and every
// public method as `- callers: method(arguments), field`. A caller may omit an optional argument.
// tools/tidy/test/composition-root.test.ts compares the methods of this package's classes and the shutdown calls with
// the code. It does not check the callers.
//
// Callers are named by their variables in these files. A call from a private helper, or through a callback that a
// component receives here, counts as that component's. `sys` is the `$SYS` topics and `aedes` the aedes API, which the
// Broker creates, as it does the listeners. `metrics` as a caller is a callback that is registered with `metrics`.
//
// The arguments have these meanings:
//
//   link, port   a SessionPacketHandler, and its Connection
//   at, ends     a shard and an offset, and an offset for each shard
//   name         a share group's name and filter
//   from         a peer, a start offset, or the brokers whose messages a listener receives
//   epoch        the number of one run of a broker
//   ticket       the position of a CONNECT in the cluster-wide order, which decides who gets a contested client id
//   producer     the id, epoch and sequence number with which the storage recognizes a repeated append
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
//                         expires, is replaced or moves to a peer. A shutdown disconnects it, which ends it only if its
//                         expiry interval is 0, or if it is new and its CONNACK is unsent.
//   deliveries            `factory` creates a CleanSessionDelivery or a PersistentSessionDelivery for each Session. It
//                         queues and sends the messages, and ends with the Session.
//   SessionRecordWriter   `factory` creates one for each Session that is stored. It writes to `sessionStore`, and
//                         ends with the Session or in lifecycle.close().
//   ClientReader          The Broker creates it with `connectionDeps`, for a client that reads streams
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
import type { Engine } from '../engine.js';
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
  // Keeps a second broker of this process off the same storages. It has no other caller. Shutdown: release().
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
  // The message storages. The engine's `storage` passes each call to the one that has the shard. The caller of
  // startBroker() closes them, after the Broker.
  // - cluster: claim(claim, onFenced), fence(claim)
  // - loadStoredState(), streamChanges, silence, checkpoints, sessionLogManager: createShard(shard, config),
  //   listShards(prefix), describeShard(shard)
  // - loadStoredState(), checkpoints, sessionLogManager: deleteShard(shard)
  // - retained, delayedStore: createShard(shard, config), follow(shard, from, listener)
  // - publishPath, retained, delayedStore, sessionLog, checkpoints, silence: append(shard, records, options),
  //   describeShard(shard), read(shard, options)
  // - wills, delayed: append(shard, records, options)
  // - reader, streamReader, queries, plausibleClocks(): describeShard(shard), read(shard, options)
  // - sessionLogManager, duplicatePublish: read(shard, options)
  // - replays, consumers, streamReader, queries, rewindClient(): describeShard(shard), offsetAtTime(shard, timeMs)
  // - cursors, sessionLog, checkpoints: trim(shard, before)
  // - cursors: commitOffsets(consumer, offsets, options), committedOffsetsOf(consumers), deleteGroup(consumer)
  // - cursors, replays: committedOffsets(consumer)
  // - follower: watch(shard, listener)
  // - plausibleClocks(): listShards(prefix)
  // - openBroker(): capabilities
  const { storage, storages } = deps;
  // The metadata stores. `sessions` has the records of sessionStore, and a fence that cluster writes. Some callers go
  // through `cluster.meta` or cluster.fencedMeta(). The caller of startBroker() closes them, after the Broker.
  // - cluster: get(key), range(selector), put(key, value), delete(selector), transact(transaction), watch(selector),
  //   grantLease(ttlMs), revokeLease(id)
  // - access, bans, losses, streamChanges: range(selector), watch(selector)
  // - loadStoredState(), streamChanges, sessionStore, lowWatermarks: get(key), range(selector), transact(transaction)
  // - exclusive, clusterId(): get(key), transact(transaction)
  // - access: transact(transaction)
  // - loadStoredState(), bans, losses, handoverRecord, groupNames, clockSteps: put(key, value)
  // - lowWatermarks, handoverRecord, groupNames: delete(selector)
  // - handoverRecord: get(key)
  // - groupNames, clockSteps: range(selector)
  // - bans: grantLease(ttlMs)
  const { meta, sessions } = deps;
  // The application's callbacks. Shutdown: nothing to close.
  // - hookRunner: redirect(client), onConnect(client, request), onConnected(client), onDisconnected(client, end),
  //   onPublish(message, client), onSubscribe(request, client), onDeliver(message, client, delivery)
  // - authenticate(), enhanced(): authenticators, enhancedAuthenticators
  // - authorizer, permissions: authorizer
  // - Broker, aedes: aedes
  const { hooks = {} } = deps;
  // The metrics registry, which calls each `read` when it is scraped. Shutdown: nothing to close.
  // - Broker, access, bans: counter(description, read), gauge(description, read)
  const { metrics = nullMetrics } = deps;
  // Any component that receives `logger` or a clock may call all of its methods. `prng` only seeds the engine.
  const { logger = nullLogger, prng, onProgress } = deps;
  const { cluster: place, datedBy = place === undefined ? 'this machine' : 'several machines' } = deps;
  const { soleUntilMs, soleUntilWallMs } = deps;
  const { auth, permissionTimeoutMs, limits, listeners, topics } = options;
  const { tenant } = options.engine;
  const sessionMeta = sessions ?? meta;

  // Logs and stores the steps of the system time. Only the clock calls it, with each step. Shutdown: close().
  if (!deps.keepsClockSteps)
    opened.clockSteps = await keepClockSteps({ meta, clock: deps.clock, node: place?.node ?? 1 }, logger);
  // These clocks are corrected if the system time is implausible. The engine gets `stored`; this file uses `access`.
  const clocks = await plausibleClocks(deps.clock, { storage, meta: sessionMeta, tenant, logger, datedBy });
  const clock = clocks.access;

  // Diagnostics.

  // Records the packets of the clients and topics that an operator traces. Shutdown: close().
  // - the application, as broker.insight.traces: begin(options), end(id), delete(id), entriesOf(id, page), running
  // - Connection (through flushScheduler), events, publishPath (through stats): note(client, entry), isOn
  // - Connection, and each caller of stats.onDelivered(): publish(client, direction, message), isOn
  // - queries: close()
  const traces = deps.reached?.events.traces ?? new PacketTraces(clock);
  // The recent events, such as refusals and dropped messages. Shutdown: nothing to close.
  // - limitReporter, connectionLog, stats, clientIdTakeover, recheck, silence, rewindClient(): add(kind, fields, count)
  // - Connection, ClientReader, listeners, aedes (all through limitReporter): add(kind, fields)
  // - queries: find(query), completeSinceMs(kind)
  const events = deps.reached?.events ?? new EventLog(clock, traces);
  // Counts and logs the limits that were reached. Shutdown: nothing to close.
  // - Broker, listeners, Connection, SessionPacketHandler, cluster, retained, delayedStore, reader, stats,
  //   subscriptions, connectCoordinator: report(limit, who)
  // - metrics, the application (as broker.limits): countOf(limit)
  // - Connection, ClientReader, listeners, aedes: events
  const limitReporter = deps.reached ?? new LimitViolationReporter(clock, logger, events);

  // The cluster, access control and the engine.

  const claimed = [storage, ...Object.values(storages ?? {})];
  // This broker's membership with its lease, which join() creates, and its connections to the peers, which start()
  // opens. On a single node, `cluster.meta` is a private in-memory store, not `meta`, and the clock is the caller's
  // uncorrected one, on which `soleUntilWallMs` is measured. Shutdown: close().
  // - openBroker(), for `ownership`: ownershipCheck()
  // - ownership: certainUntilMs, certainUntilWallMs
  // - loadStoredState(): join(conditions, report), fencedMeta(meta), meta, epoch, admitsPeers
  // - startEngine(): start(peerHandlers), whenReady(), serve(), lost, epoch, admitsPeers, isClosed
  // - dispatcher, for publishPath: subscribedPeers(topic, isShared)
  // - retained: awaitRetainedWrites()
  // - delayed: isRemembered(epoch), epoch, oldest
  // - silence: peerOf(epoch), epoch, node, listed, oldest
  // - groups: peerOf(epoch), isListed(epoch), isRemembered(epoch), epoch, listed, firstListed, unreachable, isSettled,
  //   isSettling
  // - shares: admitsPeers
  // - lowWatermarks: fencedMeta(meta), meta, epoch, listed, isSettled
  // - exclusive: fencedMeta(meta), mayAct(epoch), meta, epoch
  // - checkpoints: isListed(epoch), isRemembered(epoch), epoch, listed, isSettled, admitsPeers
  // - streamChanges: reportStreams(report), isListed(epoch), epoch, listed, isSettled, admitsPeers
  // - adoption: forget(epoch) once its sessions are adopted, isListed(epoch), isRemembered(epoch), epoch, listed,
  //   ended, isSettling
  // - connectCoordinator: takeover.allocateTicket(), takeover.begin(clientId, ticket), takeover.end(clientId, ticket),
  //   remoteSessions
  // - fetcher: takeover.request(request, ticket), isListed(epoch), epoch, ended
  // - lifecycle: epoch, mayBeEvicted, tickets.highest
  // - writeTimeout: probeMeta(), isMetaUnresponsive
  // - subscriptions, changedSubscriptions, Engine: announcer.hold(filter, kind), announcer.release(filter, kind)
  // - subscriptions, for a session that moves to a peer: announcer.leave(filter, kind, nowMs)
  // - queueBudget, and through newBacklog() retained, delayedStore and publishPath: backlogs
  // - Engine: acceptClients(answer), admitsPeers, isClosed
  // - Broker, through engine.cluster: node, listed, unreachable, peers
  // - metrics and broker.othersServeWell, through engine.clusterNumbers: peers, messagesReceived, takeover.given,
  //   takeover.taken, takeover.pendingRequests, announcer.announcing
  // - sys, through engine.peerStats: peerStats.broadcast(readings), peerStats.byNode(), peerStats.node
  const cluster = place
    ? new ClusterFacade(place, { meta, sessionMeta, storages: claimed, clock, logger, limitReporter })
    : singleNodeCluster({ clock: deps.clock, logger, limitReporter, soleUntilMs, soleUntilWallMs });
  opened.cluster = cluster;
  // Whether another broker may have replaced this one. While that is uncertain, publishPath stores more messages.
  // Shutdown: nothing to close.
  // - Connection, SessionPacketHandler, publishPath: refresh()
  // - publishPath: isCertain
  const ownership: ReplacedBrokerCheck = cluster.ownershipCheck();
  // The memory for bytes that clients have not yet read. Shutdown: close().
  // - Connection (through flushScheduler): take(), give(block), hold(buffer), release(buffer), copyForAll(bytes),
  //   deferredShare(ordinaryBytes), share, bytes, behind
  // - largeMessages (through flushScheduler): share
  // - queueBudget: bytes, and sets `queuedBytes`
  // - metrics (through flushScheduler): bytes, blockedClients
  const outboundMemory = new OutboundMemoryPool(clock, Math.max(options.engine.queuedNodeBytesMax, SOCKETS_BYTES_MIN));
  opened.outboundMemory = outboundMemory;

  // The authentication methods and the ACL. It watches their files and metadata. Shutdown: close().
  // - openBroker(): onRules(listener)
  // - reportWarnings(): warnings()
  // - authenticate(), enhanced(): authenticators, enhanced, byListener
  // - authorizer: authorizer.mayPublish(client, topic, packet), authorizer.maySubscribe(client, filter, request)
  // - permissions: acl.mayPublish(client, topic), acl.maySubscribe(client, filter, request),
  //   acl.mayRead(client, topic), acl.readsPart(client), acl.publishedBy(client), acl.whyDenied(client, action, topic)
  // - denialCause: acl.whyDenied(client, action, topic)
  // - denialCause, ClientReader (through the Broker): acl.mayShare(client, filter)
  // - Connection, ClientReader: removedUsers.isRemovedSince(generation, username), removedUsers.generation
  // - Broker: reload(rules), rulesWith(ruleSet, rules), removedUsers.onChange(listener), files
  const openingAccess: Promise<Access> = openAccess(auth, {
    meta,
    tenant,
    clock,
    logger,
    metrics,
    listeners,
    permissionTimeoutMs,
    admissionTimeoutMs: limits.admissionTimeoutMs,
    onProgress,
  });
  // The client bans. ended() detects a flapping client, and bans it. Shutdown: close().
  // - Connection (but not that of a bridge), ClientReader: find(client), count(ban)
  // - Connection: ended(clientId)
  // - Broker: find(client), onChange(listener)
  const openingBans =
    deps.bans ?? BanEnforcer.open(options.flapping, { meta, tenant, clock, logger, metrics, onProgress });
  const [access, bans] = await bothOpen(openingAccess, openingBans);
  opened.access = access;
  opened.bans = bans;
  // Checks whether an earlier permission still holds. Shutdown: nothing to close.
  // - wills, delayed: mayPublish(who, message)
  // - recheck, SessionPacketHandler, Connection: maySubscribe(client, filter, request)
  // - deliveries, ClientReader, recheck, rewindClient(), queries: mayRead(client, topic)
  // - recheck: readsPart(client)
  // - Connection, SessionPacketHandler, ClientReader: changes
  // - access (after a rule change), Broker: changed()
  // - Broker: add(authorizer) for aedes, under(acl) to preview rules
  // - queries, to preview rules: mayPublish(who, message), maySubscribe(client, filter, request), publishedBy(client),
  //   whyDenied(client, action, topic)
  const permissions = new PolicyPermissions(access.acl, hooks.authorizer);

  // The message path and the sessions, from create-engine.ts. Shutdown: close().
  // - Connection: drawTicket(), attach(request)
  // - pubSub: publish(message), subscribe(filter, listener, from)
  // - sys: publish(message), peerStats, stats
  // - access (after a rule change), Broker: recheckSubscriptions()
  // - Broker: acceptClients(answer), consume(filter, options), streams, streamReader, insight, stats, cluster,
  //   clusterNumbers
  // - metrics: stats, clusterNumbers
  const engine: Engine = await createEngine(options.engine, {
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
  // Validates the application's arguments for the engine. Shutdown: close().
  // - Broker: publish(message), subscribe(filter, listener, from)
  const pubSub = new InProcessPubSub(engine, { limits: limits.topics, clock, logger, durability });
  opened.pubSub = pubSub;

  // What connections share.

  // The authentication methods of `access`, then those of `hooks`. Shutdown: nothing to close.
  // - Connection, ClientReader, aedes: authenticate(credentials, last)
  // - Connection, ClientReader: enhanced(peer)
  const { authenticate, enhanced } = authenticationChains({ auth, listeners, access, hooks });
  const configured = both(reservedTopicsAuthorizer, access.authorizer);
  // Authorizes a request, and denies it after an error or a timeout. A bridge gets its own. Shutdown: nothing to close.
  // - Connection, broker.judge(): mayPublish(client, packet)
  // - Connection, ClientReader, aedes, broker.judge(): maySubscribe(client, request)
  const authorizer = new FailClosedAuthorizer({
    authorizer: hooks.authorizer ? both(configured, hooks.authorizer) : configured,
    clock,
    logger,
    timeoutMs: permissionTimeoutMs,
  });
  // Explains why a request was denied. Shutdown: nothing to close.
  // - Connection, ClientReader, broker.judge(): of(client, request)
  // - aedes: explain(client, request, why)
  // - Connection, ClientReader: takeExplanation(client, request)
  const denialCause = new DenialCause(access.acl);
  const hookDeps: HookRunnerDeps = { hooks, clock, logger, timeoutMs: permissionTimeoutMs };
  // Calls `hooks`. A bridge gets its own. Shutdown: nothing to close.
  // - Connection: redirect(client), connected(client), disconnected(client, end), maySend(client, message, context),
  //   mayRedirect, seesPublish
  // - Connection, ClientReader: connect(client, request), seesConnect, seesSubscribe, seesDeliver
  // - Connection, aedes: publish(client, packet, invoke)
  // - Connection, ClientReader, aedes: subscribe(client, request)
  // - ClientReader, aedes: deliver(client, message, retain)
  // - aedes: maySendAfter(client)
  const hookRunner = new HookRunner(hookDeps);
  // The next deadline of each connection, such as its keep-alive. Shutdown: close().
  // - Connection: set(deadline, ticks), cancel(deadline), tick
  const timerWheel = new TimerWheel(clock);
  opened.timerWheel = timerWheel;
  // Flushes the connections' write buffers at the end of an event-loop iteration, and lends them memory. Shutdown:
  // nothing to close.
  // - Connection: schedule(writeBuffer), take(length), extend(slab, range), giveBack(slab, range),
  //   sharedPart(frame, offset), sharedCopy(frame, offset), slab, clock, outboundMemory, traces, and adds to the
  //   counters
  // - dispatcher (through a write buffer): flushAll()
  // - largeMessages (through a write buffer), metrics: outboundMemory
  // - metrics, sys: bytesWritten
  // - sys: packetsWritten
  const flushScheduler = new FlushScheduler(clock, outboundMemory, traces);
  // Shares an event-loop iteration among the connections that have input. Shutdown: nothing to close.
  // - Connection: requestQuota(reader), number
  // - Broker: waiting
  // - metrics: postponed
  const readScheduler = new ReadScheduler(clock);
  // Cleans up after closed sockets when there is time. Shutdown: nothing to close.
  // - Connection: add(work)
  const closeQueue = new TimeSlicedQueue(clock);
  // The memory budget for large incoming packets. Shutdown: close().
  // - Connection: request(reader, bytes), release(reader)
  // - metrics: bytes
  const inboundMemory = new InboundMemoryBudget(clock, limits.largePacketsBytesMax);
  opened.inboundMemory = inboundMemory;
  // Logs connects and disconnects, and adds them to `events`. Shutdown: nothing to close.
  // - Connection: connected(client, session), refused(client, why), ended(client, end),
  //   disconnectedByBroker(client, why), closedFor(error, client)
  // - its own ended(): left(client, why), closed(client, why)
  const connectionLog = new ConnectDisconnectLog(clock, logger, events);
  // The protocol rules whose violation may be only a warning. Shutdown: nothing to close.
  // - Connection: tolerates(check, who), onlyWarns(check), warn(check, who)
  // - metrics, the application (as broker.checks): countOf(check, outcome)
  const checks = new ProtocolChecks(options.checks, { clock, logger });
  const level = deps.refusalsAt ?? 'info';
  // The rate-limited log of refused connections. Shutdown: nothing to close.
  // - Connection, ClientReader, listeners, Broker: say(fields, message)
  const refusals = new LimitedLog(clock, logger, { level });
  // The rate-limited log of denied requests. Shutdown: nothing to close.
  // - Connection, ClientReader, aedes: say(fields, message)
  const denials = new LimitedLog(clock, logger, { level });
  // The counts of packets and connections. Connection adds to them, and metrics and sys read them. Shutdown: nothing to
  // close.
  const counters = newConnectionCounters();
  // For Connection and broker.clusterId(): reads the cluster's id from `meta`, or creates it.
  const clusterId = clusterIdIn(meta);
  // One object, so that each connection holds one reference instead of thirty. Connection and ClientReader also use
  // `clientIds`, `extension` and newClientId().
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
    refusals,
    denials,
    denialCause,
    bans,
    removedUsers: access.removedUsers,
    ownership,
    limitReporter,
    checks,
    limits,
    counters,
    clusterId,
    newClientId: deps.newClientId ?? (() => `auto-${randomBytes(16).toString('base64url')}`),
  };

  // The application calls the Broker, and closes it. The Broker creates and closes what comes and goes while it runs:
  //   - a listener for each of `options.listeners`, in order. openListener() receives these options, `clock`, `logger`,
  //     `refusals`, `limitReporter`, the socket and packet limits, and the callback for each accepted transport;
  //   - a Connection for each client or bridge, and a ClientReader for each broker.readers.open();
  //   - the aedes API, with `hookDeps`, on first use.
  // It also owns `sys` and its timer. It calls deps.aedesInstance.attach(broker, deps) if that instance is given.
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
