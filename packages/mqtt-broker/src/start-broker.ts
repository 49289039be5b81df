import type { MetaClient } from '@robustmq/meta-raft/client';
import { MiB } from '@robustmq/stdx/byte-size';
import { nullLogger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';
import type { Prng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { type Access, openAccess } from './access/access.js';
import { Bans } from './access/bans.js';
import { PolicyRights } from './access/current-rights.js';
import { Broker } from './broker.js';
import type { BrokerDeps } from './broker-deps.js';
import { clusterOfOne } from './cluster/cluster-of-one.js';
import { type ClusterPlace, OtherBrokers } from './cluster/other-brokers.js';
import { WaitingMemory } from './delivery/waiting-memory.js';
import type { ObservedEngine } from './engine/engine.js';
import { createEngine } from './engine/engine.js';
import { LimitReport } from './limits/limit-report.js';
import { holdStorages } from './log/held-storages.js';
import { clusterIdIn } from './metadata/cluster-id.js';
import { type BrokerOptions, type ResolvedBrokerOptions, resolveBrokerOptions } from './options.js';
import { plausibleClocks } from './session-lifecycle/unset-clock.js';

export interface StartBrokerDeps extends BrokerDeps<Broker> {
  /** The storage of messages. Its durability is what a QoS 1 or 2 acknowledgement is worth. */
  readonly storage: ShardStorage;
  /**
   * Other storages, by name: `engine.storageRules` and streams say which messages lie there. A storage that was named
   * before must still be here: messages may wait in it.
   */
  readonly storages?: Readonly<Record<string, ShardStorage>>;
  /** The metadata with subscriptions, users and all else. */
  readonly meta: MetaClient;
  /** The metadata with the sessions; `meta` by default. */
  readonly sessions?: MetaClient;
  /**
   * For brokers that follow each other on one storage, each behind a claim() of its own: a time by `clock.now()` before
   * which no other broker can have taken over. After it, messages are stored that need not be, because only storage
   * knows. Default: there is no other broker.
   */
  readonly soleUntilMs?: () => number;
  /**
   * Like `soleUntilMs`, by `clock.wallTime()`, which goes on while the machine is suspended and `clock.now()` stands
   * still. Default: a suspended machine is not noticed.
   */
  readonly soleUntilWallMs?: () => number;
  /**
   * For brokers that serve side by side on one storage and one meta, as one: the place of this broker among them. Its
   * storages are claimed here, and have `capabilities.manyWriters`. Default: there is no other broker.
   */
  readonly cluster?: ClusterPlace;
  /**
   * The machines whose clocks have dated what is stored. Where it is this machine alone, a clock that is days behind it
   * counts as not set. Default: this machine, and with `cluster` several.
   */
  readonly datedBy?: 'this machine' | 'several machines';
  /** Called with how far the start is, in words, whenever a page more of the stored data was read. */
  readonly onProgress?: ((text: string) => void) | undefined;
  /** Called with all entries in force that are ambiguous or never apply: at the start, and when access rules change. */
  readonly onWarnings?: (warnings: readonly string[]) => void;
  /** Chooses members of shared subscriptions. Default: the same choices in every process. */
  readonly prng?: Prng;
}

/**
 * The least memory for bytes that all clients together leave unread, where their queues have less: a write is under way
 * to many clients at any time.
 */
const SOCKETS_BYTES_MIN = 16 * MiB;

/**
 * Starts a broker: recovers sessions and retained messages, then opens the listeners. Storage and meta stay the
 * caller's: close the broker first, then them.
 *
 * Errors: INVALID_OPTION, STORAGE_IN_USE, ADDRESS_IN_USE; StorageError and MetaError of what it
 * stands on.
 */
export async function startBroker(options: BrokerOptions, deps: StartBrokerDeps): Promise<Broker> {
  const resolved = resolveBrokerOptions(options);
  for (const warning of resolved.warnings) deps.logger?.warn(warning);
  const { tenant } = resolved.engine;
  const held = holdStorages([deps.storage, ...Object.values(deps.storages ?? {})], {
    tenant,
    succeeds: deps.soleUntilMs !== undefined || deps.cluster !== undefined,
  });
  try {
    const onClosed = async () => {
      held.release();
      await deps.onClosed?.();
    };
    return await openAll(resolved, { ...deps, onClosed });
  } catch (error) {
    held.release();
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
  const reached = deps.reached ?? new LimitReport(clock, logger);
  const sessions = deps.sessions ?? meta;
  const storages = [storage, ...Object.values(deps.storages ?? {})];
  // A cluster of one gets the caller's clock, also where that is not set: `soleUntilWallMs` is a time of it.
  const others = deps.cluster
    ? new OtherBrokers(deps.cluster, { meta, sessions, storages, clock, logger, reached })
    : clusterOfOne({ ...given, logger, reached });
  const ownership = others.ownershipCheck();
  const waiting = new WaitingMemory(clock, Math.max(options.engine.queuedNodeBytesMax, SOCKETS_BYTES_MIN));
  const watching = { meta, tenant, clock, logger, metrics, onProgress: deps.onProgress };
  const { permissionTimeoutMs, limits } = options;
  const [access, bans] = await bothOpen(
    openAccess(options.auth, { ...watching, permissionTimeoutMs, admissionTimeoutMs: limits.admissionTimeoutMs }),
    deps.bans ?? Bans.open(options.flapping, watching),
  );
  const rights = new PolicyRights(access.acl, hooks?.authorizer);
  try {
    const engine = await createEngine(options.engine, {
      storage,
      storages: deps.storages,
      meta,
      ...(deps.sessions ? { sessions: deps.sessions } : {}),
      clock: stored,
      logger,
      reached,
      ownership,
      waiting,
      rights,
      others,
      onProgress: deps.onProgress,
      ...(prng === undefined ? {} : { seed: String(prng.between(0, Number.MAX_SAFE_INTEGER)) }),
    });
    const reportWarnings = () => deps.onWarnings?.([...options.warnings, ...access.warnings()]);
    reportWarnings();
    access.onRules(() => {
      reportWarnings();
      rights.changed();
      engine.recheckSubscriptions();
    });
    const parts = { access, rights, bans, reached, ownership, waiting, clusterId: clusterIdIn(meta) };
    return await openBroker(engine, options, { ...deps, ...parts });
  } catch (error) {
    await others.close();
    for (const opened of [access, bans]) opened.close();
    throw error;
  }
}

interface Closable {
  close(): void;
}

/** Opens two parts. When one of them does not open, the other is closed. */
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
