// Restores a backup into a temporary directory, opens its stores and counts what they hold. Opens no ports.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startJournal } from '@robustmq/journal-engine';
import { sessionsPrefix } from '@robustmq/mqtt-broker/cluster';
import { type Config, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { openStandalone } from '@robustmq/roles';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import type { Manifest } from './manifest.js';
import { type RestoreBackupDeps, restoreBackup } from './restore-backup.js';
import { MessageCounter } from './shard-kinds.js';

/** The longest interval that the journal accepts. Retention must not delete what is being counted. */
const RETENTION_INTERVAL_MS = 86_400_000;

/** Errors: BACKUP_DAMAGED if a count differs from the backup, and those of restoreBackup(). */
export async function trialRestore(loaded: LoadedConfig, manifest: Manifest, deps: RestoreBackupDeps): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-restore-'));
  try {
    const journal = { ...loaded.config.journal, data_dirs: [], replication_factor: 1 };
    const meta = { ...loaded.config.meta, peers: new Map() };
    const config = { ...loaded.config, data_path: directory, advertise_host: 'localhost', journal, meta, bridges: {} };
    const given = new Map([...loaded.given, ['journal.replication_factor', 1]]);
    const { counts } = await restoreBackup({ ...loaded, config, given }, manifest, deps);
    const found = await countStored(config, deps.clock);
    const expected = { ...counts, sessions: manifest.counts.sessions };
    for (const kind of ['sessions', 'messages', 'retained', 'delayed'] as const)
      if (found[kind] !== expected[kind])
        throw new RuntimeError(
          'BACKUP_DAMAGED',
          `${manifest.name} does not restore completely: ${kind} ${found[kind]} instead of ${expected[kind]}`,
        );
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function countStored(config: Config, clock: Clock) {
  const { data_path: path, cluster_name: clusterName, node_id: nodeId } = config;
  const disk = nodeDisk();
  await using standalone = await openStandalone(config, { directory: join(path, 'meta'), disk });
  const { meta } = standalone;
  const sessions = config.meta.groups.includes('mqtt') ? meta.group('mqtt').client : meta.client;
  const { count } = await sessions.range({ prefix: sessionsPrefix() }, { limit: 1 });
  const journal = await startJournal(
    { directory: join(path, 'journal'), clusterName, nodeId, retentionIntervalMs: RETENTION_INTERVAL_MS },
    { disk, clock, meta: meta.client },
  );
  try {
    const { storage } = journal;
    const counter = new MessageCounter(clock.wallTime());
    for (const shard of await storage.listShards()) {
      const { logStart, end } = await storage.describeShard(shard);
      for (let from = logStart; from < end; ) {
        const { records, next } = await storage.read(shard, { from, maxRecords: 8192, maxBytes: MiB });
        counter.add(shard, records);
        from = next;
      }
    }
    return { ...counter.counts, sessions: count };
  } finally {
    await journal.close();
  }
}
