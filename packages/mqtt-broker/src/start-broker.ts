import { keepClockSteps, type MetaClient } from '@robustmq/meta-raft/client';
import { MiB } from '@robustmq/stdx/byte-size';
import { nullLogger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';
import type { Prng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { type Access, openAccess } from './access/auth-setup.js';
import { BanEnforcer } from './access/ban-enforcer.js';
import { PolicyPermissions } from './access/policy-permissions.js';
import { Broker } from './broker.js';
import type { BrokerDeps } from './broker-deps.js';
import { ClusterFacade, type ClusterPlace } from './cluster/cluster-facade.js';
import { singleNodeCluster } from './cluster/single-node-cluster.js';
import { OutboundMemoryPool } from './delivery/outbound-memory-pool.js';
import type { ObservedEngine } from './engine/engine.js';
import { createEngine } from './engine/engine.js';
import { LimitViolationReporter } from './limits/limit-violation-reporter.js';
import { lockStorages } from './log/in-process-storage-lock.js';
import { clusterIdIn } from './metadata/cluster-id.js';
import { type BrokerOptions, type ResolvedBrokerOptions, resolveBrokerOptions } from './options.js';
import { plausibleClocks } from './session-lifecycle/fallback-clock.js';

export interface StartBrokerDeps extends Omit<BrokerDeps<Broker>, 'permissions' | 'outboundMemory' | 'limitReporter'> {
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
  /** @deprecated Internal. Records which limits were reached. */
  readonly reached?: LimitViolationReporter;
  /** @deprecated Has no effect. */
  readonly rights?: PolicyPermissions;
  /** @deprecated Has no effect. */
  readonly waiting?: OutboundMemoryPool;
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
  const { tenant } = resolved.engine;
  const held = lockStorages([deps.storage, ...Object.values(deps.storages ?? {})], {
    tenant,
    succeeds: deps.soleUntilMs !== undefined || deps.cluster !== undefined,
  });
  let clockSteps: { close(): Promise<void> } | undefined;
  try {
    const { meta, clock, cluster, logger = nullLogger } = deps;
    if (!deps.keepsClockSteps) clockSteps = await keepClockSteps({ meta, clock, node: cluster?.node ?? 1 }, logger);
    const onClosed = async () => {
      held.release();
      await clockSteps?.close();
      await deps.onClosed?.();
    };
    return await openAll(resolved, { ...deps, onClosed });
  } catch (error) {
    held.release();
    await clockSteps?.close();
    throw error;
  }
}

async function openAll(options: ResolvedBrokerOptions, given: StartBrokerDeps): Promise<Broker> {
  const { storage, meta, logger = nullLogger, metrics = nullMetrics, prng, hooks } = given;
  const { tenant } = options.engine;
  const { datedBy = given.cluster === undefined ? 'this machine' : 'several machines' } = given;
  const kept = { storage, meta: given.sessions ?? meta, tenant, logger };
  const { stored, access: clock } = await plausibleClocks(given.clock, { ...kept, datedBy });
  const deps = { ...given, clock };
  const limitReporter = deps.reached ?? new LimitViolationReporter(clock, logger);
  const sessions = deps.sessions ?? meta;
  const storages = [storage, ...Object.values(deps.storages ?? {})];
  // `clock` is corrected if the system time is implausible. A single-node cluster still uses the caller's uncorrected
  // clock, because `soleUntilWallMs` is measured on that clock.
  const cluster = deps.cluster
    ? new ClusterFacade(deps.cluster, { meta, sessionMeta: sessions, storages, clock, logger, limitReporter })
    : singleNodeCluster({ ...given, logger, limitReporter });
  const ownership = cluster.ownershipCheck();
  const outboundMemory = new OutboundMemoryPool(clock, Math.max(options.engine.queuedNodeBytesMax, SOCKETS_BYTES_MIN));
  const watching = { meta, tenant, clock, logger, metrics, onProgress: deps.onProgress };
  const { permissionTimeoutMs, limits, listeners } = options;
  const [access, bans] = await bothOpen(
    openAccess(options.auth, {
      ...watching,
      listeners,
      permissionTimeoutMs,
      admissionTimeoutMs: limits.admissionTimeoutMs,
    }),
    deps.bans ?? BanEnforcer.open(options.flapping, watching),
  );
  const permissions = new PolicyPermissions(access.acl, hooks?.authorizer);
  try {
    const engine = await createEngine(options.engine, {
      storage,
      storages: deps.storages,
      meta,
      ...(deps.sessions ? { sessionMeta: deps.sessions } : {}),
      clock: stored,
      logger,
      limitReporter,
      ownership,
      outboundMemory,
      permissions,
      cluster,
      onProgress: deps.onProgress,
      ...(prng === undefined ? {} : { seed: String(prng.between(0, Number.MAX_SAFE_INTEGER)) }),
    });
    const reportWarnings = () => deps.onWarnings?.([...options.warnings, ...access.warnings()]);
    reportWarnings();
    access.onRules(() => {
      reportWarnings();
      permissions.changed();
      engine.recheckSubscriptions();
    });
    const parts = { access, permissions, bans, limitReporter, ownership, outboundMemory, clusterId: clusterIdIn(meta) };
    return await openBroker(engine, options, { ...deps, ...parts });
  } catch (error) {
    await cluster.close();
    for (const opened of [access, bans]) opened.close();
    throw error;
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

async function openBroker(
  engine: ObservedEngine,
  options: ResolvedBrokerOptions,
  deps: BrokerDeps<Broker> & { readonly access: Access },
): Promise<Broker> {
  try {
    return await Broker.open(engine, options, deps);
  } catch (error) {
    await engine.close();
    throw error;
  }
}
