// Opens a data directory as a journal disk: replays its WAL and recovers its replicas.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { type Disk, type DiskLock, isForNow, Wal, WalError, type WalOptions } from '@robustmq/wal';
import { DiskState } from '../model/disk-state.js';
import type { Replica } from '../model/meta-records.js';
import type { ResolvedJournalOptions } from '../model/options.js';
import type { LoadedRegistry } from '../registry/journal-metadata-store.js';
import type { LocalReplica } from '../replica/local-replica.js';
import { appendCommits, fenceOf } from '../replica/replica-store.js';
import { DirectoryFiles } from '../segment/segment-file-handles.js';
import { encodeCheckpointState } from '../wal-frames/checkpoint-state.js';
import { encodeFences } from '../wal-frames/fence-frame.js';
import { WAL_KIND } from '../wal-frames/frame-kind.js';
import { ReplayedBatches } from '../wal-frames/replayed-batches.js';
import type { JournalDirectory } from './directory-lock-and-identity.js';
import { preserveDivergedAtStartup } from './diverged-segments.js';
import { FreeSpaceMonitor } from './free-space-monitor.js';
import { HungDiskWatch } from './hung-disk.js';
import { recoverReplicas } from './recover-replicas.js';
import { RollbackDetector } from './rollback-detector.js';

export interface OpenDisk {
  readonly replica: Replica;
  readonly directory: string;
  readonly lock: DiskLock;
  readonly files: DirectoryFiles;
  readonly wal: Wal;
  readonly state: DiskState;
  readonly guard: FreeSpaceMonitor;
  readonly hangs: HungDiskWatch;
  /** The batches replayed from the WAL, used to recover unreplicated shards. */
  readonly replayed: ReplayedBatches;
  readonly copies: readonly LocalReplica[];
  readonly rollback: RollbackDetector;
  /** See CheckedWal. */
  readonly partial: ReadonlySet<string>;
}

export interface OpenDiskDeps {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meta: MetaClient;
  readonly isClustered: boolean;
  /** See DirectoryFilesOptions. */
  readonly beforeRemoval: (() => Promise<void>) | undefined;
  readonly metrics: (directory: string) => MetricsRegistry;
  readonly onProgress: (text: string) => void;
}

/** Returns one disk's share of a limit that applies to all disks together. */
export function shareOf(options: ResolvedJournalOptions, option: 'tailCacheBytes' | 'openFilesMax'): number {
  assert(options.directories.length > 0, 'a node has a disk');
  return Math.floor(options[option] / options.directories.length);
}

export async function openDisk(
  { directory, walDirectory, segmentsDirectory, incarnation, lock }: JournalDirectory,
  { options, loaded }: { readonly options: ResolvedJournalOptions; readonly loaded: LoadedRegistry },
  deps: OpenDiskDeps,
): Promise<OpenDisk> {
  const { disk, clock, logger, meta, beforeRemoval, onProgress } = deps;
  const replica = { node: options.nodeId, incarnation };
  const state = new DiskState(directory, logger);
  const guard = new FreeSpaceMonitor({ ...options, directory }, { disk, clock, logger, state });
  await guard.makeRoom();
  const syncFailed = (error: unknown) => void state.fail(error);
  const openFilesMax = Math.max(1, shareOf(options, 'openFilesMax'));
  const files = await DirectoryFiles.open(disk, segmentsDirectory, { openFilesMax, syncFailed, beforeRemoval });
  const replayed = new ReplayedBatches();
  const metrics = deps.metrics(directory);
  const hangs = new HungDiskWatch(options, { clock, state });
  const walDeps = { disk, clock, logger, metrics, writes: hangs, onProgress };
  const rollback = new RollbackDetector(replica, { clock, meta: deps.isClustered ? meta : undefined });
  const { wal, isRolledBack, partial } = await rollback.check({ disk, directory: walDirectory, loaded }, () =>
    Wal.open(walOptions(options, walDirectory), walDeps, replayed.take),
  );
  if (isRolledBack)
    logger.warn(
      { directory },
      'this disk has lost data: it was reverted to an earlier copy, or its write-ahead log is missing. Its incomplete replicas do not count until they are refilled from other nodes',
    );
  const opened = { replica, directory, lock, files, wal, state, guard, hangs, replayed, rollback, partial };
  try {
    await preserveDivergedAtStartup(loaded, replayed, { clock, logger, meta, node: replica.node, files });
    const context = { ...options, files, replica, partial, isRolledBack, onProgress };
    return { ...opened, copies: await recoverReplicas(context, loaded, replayed) };
  } catch (error) {
    await closeQuietly(opened);
    throw error;
  }
}

function walOptions(options: ResolvedJournalOptions, directory: string): WalOptions {
  return {
    directory,
    name: 'journal',
    fileBytes: options.walFileBytes,
    // Recycle all WAL files that fill up between two checkpoints. Overwriting an existing file is cheaper, because
    // growing a file requires a file system commit.
    recycledFilesMax: Math.min(1024, Math.ceil(options.checkpointBytes / options.walFileBytes) + 2),
    // High enough that the journal's own budgets reject appends first, with a more specific error.
    pendingBytesMax: options.inflightBytesMax * 2 + options.replicaBytesMax + 1024 * 1024,
  };
}

/** Cleans up after a failed startup and ignores further errors. The caller releases the directory lock. */
export async function closeQuietly({ wal, files }: Pick<OpenDisk, 'wal' | 'files'>): Promise<void> {
  await wal.close().catch(() => {});
  await files.closeAll().catch(() => {});
}

/**
 * Checkpoints the WAL once all replayed batches are in synced files. Writes the ends and fences of open replicas to the
 * WAL again, so that they survive the checkpoint.
 */
export async function releaseReplayed({ wal, copies }: OpenDisk): Promise<void> {
  const from = wal.nextSequence;
  const open = copies.filter(({ isClosed }) => !isClosed);
  const fences = open.filter(({ fencedEpoch, segment }) => fencedEpoch > segment.epoch).map(fenceOf);
  const held = open.map(({ segment }) => segment).filter(({ bytes }) => bytes > 0);
  appendCommits(wal, open);
  if (held.length > 0) await wal.appendDurably(WAL_KIND.checkpoint, [encodeCheckpointState(held)]);
  if (fences.length > 0) await wal.appendDurably(WAL_KIND.fence, [encodeFences(fences)]);
  await wal.checkpoint(from);
}

/** Reports a disk before it serves peers. Advances the WAL first, so that every copy from before this start is behind. */
export async function reportStart({ wal, rollback, copies }: OpenDisk): Promise<void> {
  await wal.appendDurably(WAL_KIND.fence, [encodeFences([])]).catch((error: unknown) => {
    if (!isForNow(error) && !(error instanceof WalError && error.next === 'later')) throw error;
  });
  await rollback.report(wal, copies);
}
