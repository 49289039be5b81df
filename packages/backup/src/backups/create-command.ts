// `backup create`: connects to the cluster like a broker on another node, so it runs on any machine that reaches the
// nodes.

import { readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { JOURNAL_KEYS, RemoteShardStorage } from '@robustmq/journal-engine/client';
import { snapshotChanges } from '@robustmq/meta-raft';
import { fetchSnapshot, type MetaClient } from '@robustmq/meta-raft/client';
import { type Config, type LoadedConfig, listNodes, printConfig, RuntimeError } from '@robustmq/node-runtime';
import { loadRpcTls } from '@robustmq/node-runtime/tls';
import { JournalNodeCache, metaEndpoints } from '@robustmq/roles';
import { MiB } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { openTarget } from './backup-location.js';
import { withBackupLock } from './backup-lock.js';
import {
  type BackupTerminal,
  counted,
  formatBytes,
  formatContent,
  omissionsOf,
  progressReporter,
} from './backup-output.js';
import { ensureClusterId } from './cluster-id.js';
import { createBackup } from './create-backup.js';
import { bytesOf, successOf } from './manifest.js';
import { assertBuiltInStores } from './restore-backup.js';

export interface CreateFlags {
  readonly to: string;
  readonly keep?: number | undefined;
}

export interface BackupCluster {
  readonly loaded: LoadedConfig;
  readonly version: string;
  /** Runs `work` against the running cluster, and records the sentence that it returns in the audit log. */
  readonly connect: (work: (meta: MetaClient, config: Config) => Promise<string>) => Promise<unknown>;
}

const READ_OPTIONS = {
  /** Outlasts the failover of a shard to another node. */
  requestTimeoutMs: 90_000,
  /** Enough for the largest record on a slow link. Keepalives detect a dead node sooner. */
  attemptTimeoutMs: 30_000,
  /** Large enough that a page of records arrives in one round trip. */
  receiveWindowBytes: 4 * MiB,
};

export async function createCommand(
  { loaded, version, connect }: BackupCluster,
  { to, keep }: CreateFlags,
  { print, remark, stop }: BackupTerminal,
): Promise<undefined> {
  if (keep !== undefined && !(Number.isSafeInteger(keep) && keep >= 1))
    throw new RuntimeError('USAGE', '--keep is the number of backups to retain: a whole number of at least 1');
  assertBuiltInStores(loaded.config);
  const store = openTarget(to, loaded, stop);
  const startMs = clock.now();
  const report = progressReporter(clock, remark);
  const onProgress = (shard: string, bytes: number) => report(() => `copying ${shard}: ${formatBytes(bytes)} so far`);
  const interrupted = new AbortController();
  stop.addEventListener('abort', () =>
    interrupted.abort(new RuntimeError('INTERRUPTED', 'the backup was interrupted')),
  );
  await connect(async (meta, config) => {
    const { cluster_name: clusterName, backup } = config;
    const lockDeps = { meta, clock, self: { host: hostScope(), pid: process.pid }, isAlive };
    const { manifest, newBytes, deleted, retained } = await withBackupLock(lockDeps, async ({ lost, confirm }) => {
      await using storage = await openJournal(meta, config);
      const clusterId = await ensureClusterId(meta);
      const options = { clusterName, clusterId, version, settings: printConfig(loaded), pace: backup.pace, keep };
      const metadata = { snapshot: () => snapshotFromAnyNode(meta, config), keys: snapshotChanges };
      const signal = AbortSignal.any([lost, interrupted.signal]);
      const created = await createBackup(options, { store, storage, metadata, clock, signal, confirm, onProgress });
      return { ...created, success: successOf(created.manifest, store, clock.wallTime()) };
    });
    const path = `${store.location}/${manifest.name}.json`;
    print(formatContent(manifest.counts));
    print(`${formatBytes(bytesOf(manifest))}, of which ${formatBytes(newBytes)} are new`);
    for (const line of omissionsOf(manifest)) print(line);
    if (deleted.length > 0) print(`deleted ${counted(deleted.length, 'old backup')}: ${deleted.join(', ')}`);
    for (const line of retained) print(line);
    print(`done: ${path}, in ${Math.ceil((clock.now() - startMs) / 1000)} s`);
    return `created the backup ${path}`;
  });
}

async function openJournal(meta: MetaClient, { cluster_name: clusterName, grpc }: Config): Promise<RemoteShardStorage> {
  // This command may run without the server's settings, so storage.type is not reliable. Check the metadata for journal
  // shards instead.
  const { count } = await meta.range({ prefix: `${JOURNAL_KEYS.shards}mqtt/` }, { limit: 1 });
  if (count === 0)
    throw new RuntimeError(
      'BACKUP_REFUSED',
      'the journal of this cluster has no shards: no broker has started yet, or storage.type is not journal (docs/backup.md)',
    );
  const nodes = new JournalNodeCache(meta, clock, 'alive');
  const credentials = (await loadRpcTls(grpc.tls))?.client;
  return await RemoteShardStorage.open(
    { clusterName, secret: grpc.secret, credentials, ...READ_OPTIONS },
    { clock, meta, findNodes: () => nodes.find() },
  );
}

/** Tries the registered metadata nodes before the configured ones, which may be down. */
async function* snapshotFromAnyNode(meta: MetaClient, config: Config): AsyncGenerator<Buffer> {
  const { secret, tls } = config.grpc;
  const credentials = (await loadRpcTls(tls))?.client;
  const nodes = (await listNodes(meta)).filter(({ roles }) => roles.includes('meta'));
  const registered = nodes.flatMap(({ addresses }) => addresses['grpc'] ?? []);
  let failure: unknown;
  for (const address of new Set([...registered, ...metaEndpoints(config)])) {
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
