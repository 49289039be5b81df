// Opens a data directory, recovers what is in it, registers with meta, and returns a journal that takes appends.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { ShardId } from '@robustmq/storage-adapter';
import { type Disk, nodeDisk } from '@robustmq/wal';
import { metricsByDisk } from './disk/disk-metrics.js';
import type { DiskReport } from './disk/journal-disks.js';
import { NodeFiles } from './disk/node-files.js';
import { letGo, releaseReplayed } from './disk/open-disk.js';
import { type FoundDirectories, findDirectories, openDisks } from './disk/open-disks.js';
import { assertRegistered, disksToRegister, reportDisks } from './disk/registered-disks.js';
import { explainStart } from './disk/start-space.js';
import { JournalEngine } from './journal-engine.js';
import { JournalShardStorage } from './journal-shard-storage.js';
import { assertNotGivenUp } from './lost-nodes/give-up-nodes.js';
import { registerJournalMetrics } from './metrics.js';
import type { DiskStatus } from './model/disk-state.js';
import { JournalError } from './model/errors.js';
import { type JournalOptions, type ResolvedJournalOptions, resolveJournalOptions } from './model/options.js';
import { noPeers, type ReplicaTransport } from './model/replica-transport.js';
import { recoverShards } from './recovery/recover-shards.js';
import { shareShards } from './recovery/shared-shards.js';
import { JournalRegistry } from './registry/journal-registry.js';
import type { ObjectStore } from './segment/object-store.js';
import type { ServedClaims } from './service/journal-service.js';
import { StorageClaims } from './shard/storage-claims.js';

export interface JournalDeps {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The metadata with shards and segments; used when a shard is created, rolled or trimmed, never per append. */
  readonly meta: MetaClient;
  /**
   * The metadata with the offsets of consumer groups; `meta` by default. They share no transaction with anything else.
   */
  readonly offsets?: MetaClient;
  /** Spreads retries of different nodes; seeded by the directory's identity when absent. */
  readonly prng?: Prng;
  /** How other journal nodes are reached. Absent: this node is alone. */
  readonly transport?: ReplicaTransport;
  /**
   * The store for old segments (options tier…). Absent: everything stays on disk. It is the caller's to close, after
   * the journal.
   */
  readonly objects?: ObjectStore;
  readonly logger?: Logger;
  readonly metrics?: MetricsRegistry;
  /** Called with how far the recovery is, in words, whenever it has come further. */
  readonly onProgress?: (text: string) => void;
}

/** The disk and the clock are those of the system unless they are given. */
export type StartJournalDeps = Omit<JournalDeps, 'disk' | 'clock'> & Partial<Pick<JournalDeps, 'disk' | 'clock'>>;

export interface RunningJournal extends AsyncDisposable {
  readonly storage: JournalShardStorage;
  /** Claims of clients of the service, each with an epoch of its own. */
  readonly claims: ServedClaims;
  /** The status of the node, which is that of its best disk. */
  readonly status: DiskStatus;
  /** All disks; a failed one ends its own shards and nothing else. */
  readonly disks: readonly DiskReport[];
  /** Runs roll by age, retention, compaction and tiering now, instead of at the next interval. */
  houseKeep(): Promise<void>;
  /** Reads and checks every closed segment on this node now, at the pace of scrubBytesPerSecond. */
  scrub(): Promise<void>;
  /** Ranges of records on this node that are known to be damaged. */
  readonly corruptRanges: number;
  /** DATA_LOSS: of these, ranges that no disk that answers has intact. */
  readonly lostRanges: number;
  /** Shards this node is to write and cannot yet: too few other nodes answer. */
  readonly waitingShards: number;
  /** Calls the listener with every shard that this node wrote and another one writes now. */
  onLeft(listener: (shard: ShardId) => void): void;
  /** Writes everything durable to the segment files and releases the WAL. */
  checkpoint(): Promise<void>;
  /**
   * `drains`: the shards this node writes go to others and its copies are made elsewhere, as far as there are nodes for
   * them; it may be stopped for good when no meta record names it. `serves` takes that back. JournalError UNAVAILABLE.
   */
  setMode(mode: 'serves' | 'drains'): Promise<void>;
  /**
   * Begins an orderly stop while other nodes and clients can still reach this one: others take over its shards, which
   * it writes until they do. Resolves when this node is not needed any more, or cannot be replaced. close() does it
   * too. `removed`: the nodes that were removed from the cluster, which may include this one. The nodes that stay get
   * everything before this one is done.
   */
  handOver(removed?: () => readonly number[]): Promise<void>;
  close(): Promise<void>;
}

/**
 * Resolves when all shards of this node take appends.
 * JournalError: INVALID_OPTION, DIRECTORY_FOREIGN, FORMAT_UNSUPPORTED, DISK_REPLACED, DISK_MISSING, DISK_UNREGISTERED,
 * DISK_GIVEN_UP, DISK_FULL, CORRUPT, FENCED, UNAVAILABLE (meta). WalError: DIRECTORY_IN_USE, CORRUPT.
 */
export async function startJournal(given: JournalOptions, deps: StartJournalDeps): Promise<RunningJournal> {
  if (typeof deps?.meta?.transact !== 'function')
    throw new JournalError(
      'INVALID_OPTION',
      'startJournal() needs { meta } as its second argument, where shards are registered: the client of startMeta() of @robustmq/meta-raft',
    );
  return running(await startEngine(given, { disk: nodeDisk(), clock: systemClock, ...deps }));
}

/**
 * Starts a journal as startJournal() does, and gives its inside: for simulations, which look at invariants there from
 * `built` on.
 */
export async function startEngine(
  given: JournalOptions,
  deps: JournalDeps,
  built: (engine: JournalEngine) => void = () => {},
): Promise<JournalEngine> {
  const options = resolveJournalOptions(given);
  try {
    const found = await findDirectories(options, deps.disk);
    return await recoverEngine(options, { found, built }, deps).catch(async (error: unknown) => {
      for (const { lock } of found.directories) await lock.release();
      throw error;
    });
  } catch (error) {
    throw await explainStart(error, options.directories, deps.disk);
  }
}

async function recoverEngine(
  options: ResolvedJournalOptions,
  { found, built }: { readonly found: FoundDirectories; readonly built: (engine: JournalEngine) => void },
  deps: JournalDeps,
): Promise<JournalEngine> {
  const { disk, clock, meta, logger = nullLogger, metrics = nullMetrics, transport = noPeers } = deps;
  const { onProgress = () => {} } = deps;
  const startedMs = clock.now();
  const registry = new JournalRegistry(meta, options.nodeId);
  await registry.beginLife();
  for (const { directory, incarnation } of found.directories) await assertNotGivenUp(meta, directory, incarnation);
  const loaded = await registry.load(onProgress);
  await assertRegistered(loaded, { ...options, ...found }, disk);
  disksToRegister({ ...options, present: found.directories, failed: found.failed }, loaded);
  const { disks, failed } = await openDisks(
    found,
    { options, loaded },
    { disk, clock, logger, metrics: metricsByDisk(metrics), onProgress },
  );
  try {
    const present = disks.map(({ directory, replica: { incarnation } }) => ({ directory, incarnation }));
    const registered = disksToRegister({ ...options, present, failed }, loaded);
    reportDisks(logger, { failed, registered, loaded });
    const [first] = present;
    assert(first !== undefined, 'a node starts with a disk');
    const { incarnation } = first;
    await registry.registerNode({
      incarnation: first.incarnation,
      disks: registered,
      mode: loaded.node?.mode ?? 'serves',
      ...(options.leftAlone === 'goes on' ? { leftAlone: options.leftAlone } : {}),
    });
    assert(registered.length >= disks.length, 'a disk that works is registered');
    const isComplete = registered.length === disks.length;
    const files = disks.length === 1 && disks[0] ? disks[0].files : new NodeFiles(disks);
    const context = { ...options, disks, isComplete, files, registry, clock, logger, onProgress };
    const recovered = await recoverShards(context, loaded);
    const found = { alone: recovered, disks, loaded };
    const now = await shareShards(found, { meta, registry, logger, options: { ...options, onProgress } });
    for (const opened of now.disks) await releaseReplayed(opened); // meta has heard of the ends
    const claims = new StorageClaims({ ...options, meta, offsets: deps.offsets ?? meta, clock });
    const engine = new JournalEngine({
      ...{ options, disks: now.disks, failed, isComplete, files, clock, logger, registry, claims, meta, transport },
      prng: deps.prng ?? createPrng(incarnation),
      objects: deps.objects,
    });
    built(engine);
    await engine.start(now.alone, now.loaded);
    registerJournalMetrics(metrics, engine);
    const frames = disks.reduce((sum, { replayed }) => sum + replayed.frames, 0);
    const ms = Math.round(clock.now() - startedMs);
    logger.info({ disks: disks.length, shards: recovered.length, frames, ms }, 'journal is ready');
    return engine;
  } catch (error) {
    for (const opened of disks) await letGo(opened);
    throw error;
  }
}

function running(engine: JournalEngine): RunningJournal {
  const storage = new JournalShardStorage(engine);
  return {
    storage,
    claims: {
      storageOf: (claim) => new JournalShardStorage(engine, typeof claim === 'number' ? { epoch: claim } : claim),
      claim: (claim, shard) => engine.claim(typeof claim === 'number' ? { epoch: claim } : claim, shard),
      fence: (claim, by, shard) => engine.fence(claim, by, shard),
    },
    get status() {
      return engine.disks.status;
    },
    get disks() {
      return engine.disks.reports;
    },
    houseKeep: async () => {
      await engine.retentionRounds.rounds.runOnce();
      await engine.tierer?.rounds.runOnce();
    },
    scrub: () => engine.scrubber.runOnce(),
    get corruptRanges() {
      return engine.segmentRepair.corruptRanges;
    },
    get lostRanges() {
      return engine.segmentRepair.lostRanges;
    },
    get waitingShards() {
      return engine.replication.queue.size;
    },
    onLeft: (listener) => void engine.replication.left.add(listener),
    checkpoint: async () => {
      for (const { flusher } of engine.disks.all) await flusher.checkpoint();
    },
    setMode: (mode) => engine.replication.setMode(mode),
    handOver: (removed) => engine.handOver(removed),
    close: () => storage.close(),
    [Symbol.asyncDispose]: () => storage.close(),
  };
}
