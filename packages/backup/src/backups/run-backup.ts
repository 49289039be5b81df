// Creates a backup, in a command or in a server. It connects to the cluster like a broker on another node, so it runs
// on any machine that reaches the nodes.

import { readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { JOURNAL_KEYS, RemoteShardStorage } from '@robustmq/journal-engine/client';
import { snapshotChanges } from '@robustmq/meta-raft';
import { fetchSnapshot, type MetaClient } from '@robustmq/meta-raft/client';
import { type Config, type LoadedConfig, listNodes, printConfig, RuntimeError } from '@robustmq/node-runtime';
import { loadPeerAccess } from '@robustmq/node-runtime/tls';
import { BACKUP_KEYS, JournalNodeCache, knownMetaEndpoints, withCurrentRevision } from '@robustmq/roles';
import { MiB } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import { plural } from '@robustmq/stdx/internal/wording';
import { openTarget } from './backup-location.js';
import { type BackupLock, withBackupLock } from './backup-lock.js';
import { omissionsOf } from './backup-output.js';
import { type BackupResult, type BackupRun, writeBackupRun } from './backup-run.js';
import type { BackupStore } from './backup-store.js';
import { expiringBackups } from './catalog.js';
import { ensureClusterId } from './cluster-id.js';
import { type CreatedBackup, createBackup } from './create-backup.js';
import { bytesOf, successOf } from './manifest.js';
import { assertBuiltInStores } from './restore-backup.js';
import { markedAsNotOfBroker, sourceWarnings } from './settings-source.js';

export interface BackupTarget {
  readonly store: BackupStore;
  /** The number of backups to retain. Default: all. */
  readonly keep: number | undefined;
}

export interface RunBackupDeps {
  /** The settings of this process. The backup stores them unless `brokerSettings` returns others. */
  readonly loaded: LoadedConfig;
  /** Asks this machine's broker for its printed settings. Undefined if no broker of that cluster responds. */
  readonly brokerSettings?: (clusterId: string) => Promise<string | undefined>;
  /** The settings with the addresses of the running cluster. */
  readonly config: Config;
  readonly version: string;
  /** This node, if a server creates the backup. */
  readonly nodeId?: number;
  readonly meta: MetaClient;
  readonly stop: AbortSignal;
  /** Records a change in the audit log. */
  readonly audit: (what: string) => Promise<void>;
  /** Called once the backup holds the lock. */
  readonly onStart?: (run: BackupRun) => void;
  readonly onProgress?: (shard: string, bytes: number) => void;
}

/** How often the progress is written to the metadata. */
const PROGRESS_EVERY_MS = 1_000;

const READ_OPTIONS = {
  /** Outlasts the failover of a shard to another node. */
  requestTimeoutMs: 90_000,
  /** Enough for the largest record on a slow link. Keepalives detect a dead node sooner. */
  attemptTimeoutMs: 30_000,
  /** Large enough that a page of records arrives in one round trip. */
  receiveWindowBytes: 4 * MiB,
};

/** `to` and `keep` default to backup.location and backup.keep. Errors: USAGE, BACKUP_REFUSED. */
export function backupTarget(
  loaded: LoadedConfig,
  { to, keep }: { readonly to?: string | undefined; readonly keep?: number | undefined },
  stop: AbortSignal,
): BackupTarget {
  if (keep !== undefined && !(Number.isSafeInteger(keep) && keep >= 1))
    throw new RuntimeError('USAGE', '--keep is the number of backups to retain: a whole number of at least 1');
  assertBuiltInStores(loaded.config);
  const { backup } = loaded.config;
  const location = to ?? backup.location;
  if (location === undefined)
    throw new RuntimeError('USAGE', 'no backup location: pass --to, or set backup.location in the configuration');
  return { store: openTarget(location, loaded, stop), keep: keep ?? (to === undefined ? backup.keep : undefined) };
}

/** Returns the backups that the next backup deletes. Errors: BACKUP_FAILED, MetaError. */
export async function backupsToDelete({ store, keep }: BackupTarget, meta: MetaClient): Promise<string[]> {
  if (keep === undefined) return [];
  const clusterId = (await meta.get(BACKUP_KEYS.clusterId))?.value.toString();
  return clusterId === undefined ? [] : await expiringBackups(store, clusterId, keep);
}

/** Errors: BACKUP_RUNNING, BACKUP_REFUSED, BACKUP_FAILED, INTERRUPTED, MetaError. */
export async function runBackup(target: BackupTarget, deps: RunBackupDeps): Promise<BackupResult> {
  const { meta, nodeId } = deps;
  const { store } = target;
  const lockDeps = { meta, clock, self: { host: hostScope(), pid: process.pid }, isAlive };
  const { result } = await withBackupLock(lockDeps, async (lock) => {
    const { location } = store;
    const run = { lease: lock.lease, host: hostname(), nodeId, location, startedMs: clock.wallTime(), copiedBytes: 0 };
    await writeBackupRun(meta, run, lock.revision);
    deps.onStart?.({ ...run });
    let writing = Promise.resolve();
    let dueMs = clock.now();
    const onProgress = (shard: string, bytes: number) => {
      deps.onProgress?.(shard, bytes);
      run.copiedBytes = bytes;
      if (clock.now() < dueMs) return;
      dueMs = Number.POSITIVE_INFINITY;
      writing = writeBackupRun(meta, run, lock.revision)
        .catch(() => {}) // the next write replaces it
        .then(() => {
          dueMs = clock.now() + PROGRESS_EVERY_MS;
        });
    };
    const finish = async (outcome: Pick<BackupRun, 'result' | 'error'>) => {
      await writing;
      await writeBackupRun(meta, { ...run, finishedMs: clock.wallTime(), ...outcome }, lock.revision);
    };
    const created = await copy(target, deps, { lock, onProgress }).catch(async (error: unknown) => {
      await finish({ error: errorMessage(error) }).catch(() => {}); // the original error matters more
      throw error;
    });
    const result = resultOf(created, store);
    await deps.audit(`created the backup ${result.manifest}`);
    await finish({ result });
    return { result, success: successOf(created.manifest, store, clock.wallTime()) };
  });
  return result;
}

async function copy(
  { store, keep }: BackupTarget,
  deps: RunBackupDeps,
  { lock, onProgress }: { readonly lock: BackupLock; readonly onProgress: (shard: string, bytes: number) => void },
): Promise<CreatedBackup & { readonly settings: string }> {
  const { config, version, meta, stop, audit } = deps;
  await using storage = await openJournal(meta, config);
  const { cluster_name: clusterName, backup } = config;
  const clusterId = await ensureClusterId(meta);
  const settings = await settingsToStore(clusterId, deps);
  const options = { clusterName, clusterId, version, settings, pace: backup.pace, keep };
  const metadata = { snapshot: () => snapshotFromAnyNode(meta, config), keys: snapshotChanges };
  using linked = new LinkedAbortController(lock.lost, stop);
  const { signal } = linked;
  const onDelete = (names: readonly string[]) =>
    audit(`deleted ${plural(names.length, 'old backup')} in ${store.location}: ${names.join(', ')}`);
  const { confirm } = lock;
  const createDeps = { store, storage, metadata, clock, signal, confirm, onProgress, onDelete };
  const created = await createBackup(options, createDeps).catch((error: unknown) => {
    throw stop.aborted ? new RuntimeError('INTERRUPTED', 'the backup was interrupted', { cause: error }) : error;
  });
  return { ...created, settings };
}

async function settingsToStore(clusterId: string, deps: RunBackupDeps): Promise<string> {
  const { loaded, config, meta, nodeId } = deps;
  if (nodeId !== undefined && config.roles.includes('broker')) return printConfig(loaded);
  const ofBroker = await deps.brokerSettings?.(clusterId);
  if (ofBroker !== undefined) return ofBroker;
  // Only a running broker follows the stored file. A file that this node cannot use must not prevent a backup.
  const own = printConfig(await withCurrentRevision(loaded, meta).catch(() => loaded));
  return markedAsNotOfBroker(own, nodeId);
}

function resultOf(
  { manifest, newBytes, deleted, retained, settings }: CreatedBackup & { readonly settings: string },
  { location }: BackupStore,
): BackupResult {
  const { keys: _, ...counts } = manifest.counts;
  return {
    name: manifest.name,
    manifest: `${location}/${manifest.name}.json`,
    counts,
    sizeBytes: bytesOf(manifest),
    newBytes,
    notIncluded: omissionsOf(manifest),
    deleted: [...deleted],
    warnings: [...retained, ...sourceWarnings(settings)],
  };
}

async function openJournal(meta: MetaClient, config: Config): Promise<RemoteShardStorage> {
  const { cluster_name: clusterName } = config;
  // This command may run without the server's settings, so storage.type is not reliable. Check the metadata for journal
  // shards instead.
  const { count } = await meta.range({ prefix: `${JOURNAL_KEYS.shards}mqtt/` }, { limit: 1 });
  if (count === 0)
    throw new RuntimeError(
      'BACKUP_REFUSED',
      'the journal of this cluster has no shards: no broker has started yet, or storage.type is not journal (docs/backup.md)',
    );
  const nodes = new JournalNodeCache(meta, clock, 'alive');
  return await RemoteShardStorage.open(
    { clusterName, ...(await loadPeerAccess(config)), ...READ_OPTIONS },
    { clock, meta, findNodes: () => nodes.find() },
  );
}

/** Tries the registered metadata nodes before the configured ones, which may be down. */
async function* snapshotFromAnyNode(meta: MetaClient, config: Config): AsyncGenerator<Buffer> {
  const { secret, credentials } = await loadPeerAccess(config);
  const nodes = (await listNodes(meta)).filter(({ roles }) => roles.includes('meta'));
  const registered = nodes.flatMap(({ addresses }) => addresses['grpc'] ?? []);
  let failure: unknown;
  for (const address of new Set([...registered, ...(await knownMetaEndpoints(config))])) {
    let hasStarted = false;
    try {
      for await (const chunk of fetchSnapshot({ address, secret, credentials }, { clock })) {
        hasStarted = true;
        yield chunk;
      }
      return;
    } catch (error) {
      if (hasStarted) throw error;
      failure ??= error;
    }
  }
  throw failure;
}

/**
 * Returns the host name and the process id namespace. Two containers may have the same host name but separate process
 * ids.
 */
function hostScope(): string {
  try {
    return `${hostname()} ${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return hostname();
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'; // kill() throws system errors
  }
}
