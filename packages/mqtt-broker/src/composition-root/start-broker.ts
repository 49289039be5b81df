// The composition root creates the components of a broker, connects them, and starts and closes them. This file has the
// part that faces clients, and create-engine.ts has the engine.
//
//   startBroker()            the entry point; it closes whatever was opened if startup fails
//   openBroker()             the cluster, access control and the engine; then the Broker with its listeners
//   closeBroker()            their shutdown order
//   createConnectionDeps()   the objects that all connections share
//
// A component calls only its arguments here, and the sessions and connections that it is given later. Components are
// created in dependency order. If an earlier one must call a later one, it receives a callback, which no constructor
// calls. A component that is in no shutdown order has nothing to close, unless a comment names its closer. A component
// creates and closes its private helpers.

import { randomBytes } from 'node:crypto';
import { keepClockSteps, type MetaClient } from '@robustmq/meta-raft/client';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import type { Prng } from '@robustmq/stdx/prng';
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
  /** Client bans, which the broker closes. Default: the bans in `meta`. */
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
  /** Releases resources that were opened for this broker. close() calls it last and awaits it. */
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

/** What startup has opened so far, and closeBroker() therefore closes. */
interface Resources {
  readonly storageLock: { release(): void };
  clockSteps?: { close(): Promise<void> };
  cluster?: ClusterFacade;
  outboundMemory?: OutboundMemoryPool;
  access?: Access;
  bans?: BanEnforcer;
  engine?: Engine;
  pubSub?: InProcessPubSub;
  connectionDeps?: ConnectionDeps;
}

/**
 * Starts a broker: recovers sessions and retained messages, then opens the listeners. The caller owns storage and
 * metadata, and must close them after the broker.
 *
 * Errors: INVALID_OPTION, STORAGE_IN_USE, ADDRESS_IN_USE, StorageError, MetaError.
 */
export async function startBroker(options: BrokerOptions, deps: StartBrokerDeps): Promise<Broker> {
  const resolved = resolveBrokerOptions(options);
  for (const warning of resolved.warnings) deps.logger?.warn(warning);
  const storageLock = lockStorages([deps.storage, ...Object.values(deps.storages ?? {})], {
    tenant: resolved.engine.tenant,
    succeeds: deps.soleUntilMs !== undefined || deps.cluster !== undefined,
  });
  const resources: Resources = { storageLock };
  try {
    return await openBroker(resolved, deps, resources);
  } catch (error) {
    await closeBroker(resources);
    throw error;
  }
}

async function openBroker(
  options: ResolvedBrokerOptions,
  deps: StartBrokerDeps,
  resources: Resources,
): Promise<Broker> {
  const { storage, storages, meta, logger = nullLogger, metrics = nullMetrics, hooks = {}, prng, onProgress } = deps;
  const { cluster: place, datedBy = place === undefined ? 'this machine' : 'several machines' } = deps;
  const { soleUntilMs, soleUntilWallMs } = deps;
  const { permissionTimeoutMs, limits, listeners } = options;
  const { tenant } = options.engine;
  const sessionMeta = deps.sessions ?? meta;

  if (!deps.keepsClockSteps)
    resources.clockSteps = await keepClockSteps({ meta, clock: deps.clock, node: place?.node ?? 1 }, logger);
  // These clocks are corrected if the system time is implausible.
  const clocks = await plausibleClocks(deps.clock, { storage, meta: sessionMeta, tenant, logger, datedBy });
  const clock = clocks.access;
  // It creates the EventLog, whose PacketTraces reach the data path through DeliveryStats and the FlushScheduler. The
  // engine's queries.close() ends the traces.
  const limitReporter = deps.reached ?? new LimitViolationReporter(clock, logger);
  const claimed = [storage, ...Object.values(storages ?? {})];
  // The facade creates and closes the connections to peers (PeerConnectionPool), and what is sent over them.
  // A single-node cluster uses the caller's uncorrected clock, because `soleUntilWallMs` is measured on that clock.
  const cluster = place
    ? new ClusterFacade(place, { meta, sessionMeta, storages: claimed, clock, logger, limitReporter })
    : singleNodeCluster({ clock: deps.clock, logger, limitReporter, soleUntilMs, soleUntilWallMs });
  resources.cluster = cluster;
  const ownership = cluster.ownershipCheck();
  const outboundMemory = new OutboundMemoryPool(clock, Math.max(options.engine.queuedNodeBytesMax, SOCKETS_BYTES_MIN));
  resources.outboundMemory = outboundMemory;

  const [access, bans] = await bothOpen(
    openAccess(options.auth, {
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
  resources.access = access;
  resources.bans = bans;
  const permissions = new PolicyPermissions(access.acl, hooks.authorizer);

  const engine = await createEngine(options.engine, {
    storage,
    storages,
    meta,
    sessionMeta,
    clock: clocks.stored,
    logger,
    limitReporter,
    ownership,
    outboundMemory,
    permissions,
    cluster,
    gathersWrites: deps.gathersWrites,
    seed: prng && String(prng.between(0, Number.MAX_SAFE_INTEGER)),
    onProgress,
  });
  resources.engine = engine;
  const reportWarnings = () => deps.onWarnings?.([...options.warnings, ...access.warnings()]);
  reportWarnings();
  access.onRules(() => {
    reportWarnings();
    permissions.changed();
    engine.recheckSubscriptions();
  });

  const { durability } = storage.capabilities;
  const pubSub = new InProcessPubSub(engine, { limits: limits.topics, clock, logger, durability });
  resources.pubSub = pubSub;
  const hookDeps: HookRunnerDeps = { hooks, clock, logger, timeoutMs: permissionTimeoutMs };
  const connectionDeps = createConnectionDeps(options, {
    engine,
    access,
    bans,
    permissions,
    ownership,
    limitReporter,
    outboundMemory,
    hookDeps,
    clock,
    logger,
    clusterId: clusterIdIn(meta),
    newClientId: deps.newClientId ?? (() => `auto-${randomBytes(16).toString('base64url')}`),
    refusalLevel: deps.refusalsAt ?? 'info',
  });
  resources.connectionDeps = connectionDeps;
  // The Broker creates and closes the listeners, a Connection for each client, the `$SYS` topics and the aedes API.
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
    closeComponents: () => closeBroker(resources).finally(() => deps.onClosed?.()),
  });
}

/** The shutdown order of a broker. Broker.close() calls it once the listeners and connections are closed. */
async function closeBroker(resources: Resources): Promise<void> {
  const { connectionDeps, outboundMemory, pubSub, access, bans, engine, cluster, storageLock, clockSteps } = resources;
  connectionDeps?.timerWheel.close();
  outboundMemory?.close();
  connectionDeps?.inboundMemory.close();
  pubSub?.close();
  access?.close();
  bans?.close();
  try {
    await (engine ?? cluster)?.close(); // the engine leaves the cluster; see closeEngine() in create-engine.ts
  } finally {
    storageLock.release();
    await clockSteps?.close();
  }
}

interface Closable {
  close(): void;
}

/** Awaits two resources. If either fails to open, closes the other. */
async function bothOpen<A extends Closable, B extends Closable>(a: Promise<A>, b: B | Promise<B>): Promise<[A, B]> {
  try {
    return await Promise.all([a, b]);
  } catch (error) {
    for (const one of await Promise.allSettled([a, b])) if (one.status === 'fulfilled') one.value.close();
    throw error;
  }
}

interface CreateConnectionDeps
  extends Pick<
    ConnectionDeps,
    'engine' | 'bans' | 'permissions' | 'ownership' | 'limitReporter' | 'clock' | 'logger' | 'clusterId' | 'newClientId'
  > {
  readonly access: Access;
  readonly outboundMemory: OutboundMemoryPool;
  readonly hookDeps: HookRunnerDeps;
  readonly refusalLevel: 'info' | 'warn';
}

/** All connections share the returned object, so that each holds one reference instead of thirty. */
function createConnectionDeps(options: ResolvedBrokerOptions, deps: CreateConnectionDeps): ConnectionDeps {
  const { engine, access, bans, permissions, ownership, limitReporter, outboundMemory, hookDeps } = deps;
  const { clock, logger, clusterId, newClientId, refusalLevel: level } = deps;
  const { auth, listeners, limits, topics, permissionTimeoutMs: timeoutMs } = options;
  const { hooks } = hookDeps;
  const { events } = limitReporter;
  // A Connection calls these while it handles CONNECT (connect-steps.ts) and AUTH. access.close() closes the methods.
  const { authenticate, enhanced } = authenticationChains({ auth, listeners, access, hooks });
  const configured = both(reservedTopicsAuthorizer, access.authorizer);
  const authorizer = hooks.authorizer ? both(configured, hooks.authorizer) : configured;
  return {
    serves: 'clients',
    engine,
    authenticate,
    clientIds: new Map(Object.entries(auth.clientIds ?? {})),
    extension: { current: undefined }, // filled when the aedes API is first used
    enhanced,
    permissions,
    authorizer: new FailClosedAuthorizer({ authorizer, clock, logger, timeoutMs }),
    hooks: new HookRunner(hookDeps),
    topics,
    timerWheel: new TimerWheel(clock),
    // Each connection's write buffer calls it. The Broker reads its counters for $SYS and the metrics.
    flushScheduler: new FlushScheduler(clock, outboundMemory, events.traces),
    readScheduler: new ReadScheduler(clock),
    closeQueue: new TimeSlicedQueue(clock),
    inboundMemory: new InboundMemoryBudget(clock, limits.largePacketsBytesMax),
    clock,
    logger,
    connectionLog: new ConnectDisconnectLog(clock, logger, events),
    refusals: new LimitedLog(clock, logger, { level }),
    denials: new LimitedLog(clock, logger, { level }),
    denialCause: new DenialCause(access.acl),
    bans,
    removedUsers: access.removedUsers,
    ownership,
    limitReporter,
    checks: new ProtocolChecks(options.checks, { clock, logger }),
    limits,
    counters: newConnectionCounters(),
    clusterId,
    newClientId,
  };
}
