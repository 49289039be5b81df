// Restores a backup into an empty data directory.
//
// The time between the backup and the restore does not count toward session expiry or retention. Messages are restored
// unchanged, so their Message Expiry Intervals and the due times of delayed messages keep running.

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { JournalBackup } from '@robustmq/journal-engine/client';
import type { MetaService } from '@robustmq/meta-raft';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { LossStore } from '@robustmq/mqtt-broker/access';
import { pauseSessions } from '@robustmq/mqtt-broker/cluster';
import { type Config, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import {
  fillDataDirectory,
  readLastSettings,
  readStoredState,
  withCurrentRevision,
  writeBackupStatus,
  writeLastSettings,
} from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { plural } from '@robustmq/stdx/internal/wording';
import type { StoredRecord } from '@robustmq/storage-adapter';
import { type BackupStore, readFile } from './backup-store.js';
import { type BackupShard, type Manifest, successOf } from './manifest.js';
import { readShard } from './record-file.js';
import { type RestoredNode, restoreNode } from './restore-node.js';
import { assertMayRestore } from './separate-cluster.js';
import { hasAccessRules, hasPlugins } from './settings-difference.js';
import { MessageCounter, type MessageCounts } from './shard-kinds.js';

export interface RestoreBackupDeps {
  readonly store: BackupStore;
  readonly clock: Clock;
  /** See SeparationOptions. Default: false. */
  readonly takeOver?: boolean | undefined;
  /** See RestoreSource. */
  readonly offsetGap?: number | undefined;
}

export interface RestoredBackup extends RestoredNode {
  readonly counts: MessageCounts;
  /** A line for each maximum age in the settings that discards restored messages. */
  readonly ageWarnings: readonly string[];
  /** The settings with which the backup was created, as TOML. */
  readonly settings: string;
  /** The settings with which the restored node will start, including the stored ones. */
  readonly inEffect: LoadedConfig;
}

/** The clocks of two machines may differ by this much. */
const CLOCK_SKEW_MS_MAX = 300_000;

/** Errors: BACKUP_REFUSED, BACKUP_DAMAGED, BACKUP_FAILED, and those of fillDataDirectory(). */
export async function restoreBackup(
  loaded: LoadedConfig,
  manifest: Manifest,
  { store, clock, takeOver = false, offsetGap }: RestoreBackupDeps,
): Promise<RestoredBackup> {
  const { config } = loaded;
  assertBuiltInStores(config);
  const settings = await text(readFile(store, manifest.settings));
  const nowMs = Math.floor(clock.wallTime());
  assertClockIsAfter(manifest, nowMs);
  await assertMayRestore(config, nowMs);
  const counter = new MessageCounter(nowMs, { keepsAges: true });
  let inEffect = loaded;
  async function* countedPages(shard: BackupShard): AsyncGenerator<readonly StoredRecord[]> {
    for await (const records of readShard(store, shard)) {
      counter.add(shard.name, records);
      yield records;
    }
  }
  const shards = new Map(manifest.shards.map((shard) => [shard.name, { end: shard.end, pages: countedPages(shard) }]));
  const backup: JournalBackup = {
    pause: { fromMs: manifest.createdMs, toMs: nowMs },
    segmentBytes: config.journal.segment_bytes,
    shard: (name) => shards.get(name),
  };
  const finish = async (meta: MetaService) => {
    const sessions = config.meta.groups.includes('mqtt') ? meta.group('mqtt').client : meta.client;
    inEffect = await withCurrentRevision(loaded, meta.client).catch(() => loaded); // the broker reports an unusable one
    await recordSettings(meta.client, config.node_id, settings);
    await pauseSessions({ meta: meta.client, sessions }, backup.pause);
    const why = `a possible loss: the restored backup may lack the messages and changes since ${new Date(manifest.createdMs).toISOString()}`;
    const recording = new LossStore(meta.client, clock).recording({ kind: 'metadata', atMs: nowMs, why });
    await meta.client.transact({ when: [], then: [recording] });
    // The metadata snapshot was taken before this backup finished, so it does not record the backup's success. Record
    // it now.
    const success = { ...successOf(manifest, store, manifest.createdMs), restoredMs: nowMs };
    await writeBackupStatus(meta.client, { attempt: { atMs: manifest.createdMs }, success });
  };
  return await fillDataDirectory(config, async (directories) => {
    const file = join(config.data_path, 'restore.snapshot');
    try {
      await writeFile(file, readFile(store, manifest.metadata), { mode: 0o600 });
      const snapshot = { file, groups: config.meta.groups };
      const source = { snapshot, messages: { from: [], backup }, takeOver, offsetGap, clock, finish };
      const restored = await restoreNode(loaded, directories, source);
      return {
        ...restored,
        counts: counter.counts,
        ageWarnings: ageWarningsOf(inEffect.config, counter),
        settings,
        inEffect,
      };
    } finally {
      await rm(file, { force: true });
    }
  });
}

/**
 * Warns about maximum-age settings that will discard restored messages. Unlike retention, these settings also count the
 * time between the backup and the restore.
 */
function ageWarningsOf({ bridges, mqtt }: Config, counter: MessageCounter): string[] {
  const retainedTooOld = counter.retainedOlderThan(mqtt.limits.retained_max_age_seconds * 1000);
  const retained = `older than mqtt.limits.retained_max_age and deleted at startup, unless you raise it first: ${plural(retainedTooOld, 'retained message')}`;
  return [
    ...(retainedTooOld > 0 ? [retained] : []),
    ...Object.entries(bridges).flatMap(([name, { max_age: maxAge }]) =>
      maxAge === undefined
        ? []
        : `the bridge ${name} drops queued messages that are older than its max_age, including the time in the backup. To send them, raise bridges.${name}.max_age first`,
    ),
  ];
}

/**
 * Refuses to restore if this machine's clock is behind the time of the backup. Otherwise the restored sessions and
 * queues would expire as soon as the clock is corrected.
 */
function assertClockIsAfter({ createdMs }: Manifest, nowMs: number): void {
  if (nowMs >= createdMs - CLOCK_SKEW_MS_MAX) return;
  const [now, created] = [nowMs, createdMs].map((ms) => new Date(ms).toISOString());
  throw new RuntimeError(
    'BACKUP_REFUSED',
    `the clock of this machine shows ${now}, but the backup was created later, at ${created}. Correct the clock. If the backup's time is wrong instead, restore an older backup, or set the clock to that time for the restore only`,
  );
}

/** Backups cover the built-in metadata service and the journal. Throws BACKUP_REFUSED for other settings. */
export function assertBuiltInStores({ meta, storage }: Config): void {
  const refuse = (why: string) => new RuntimeError('BACKUP_REFUSED', `${why} (docs/backup.md)`);
  if (meta.backend === 'etcd')
    throw refuse('the metadata is in etcd (meta.backend): back it up and restore it with the tools of etcd');
  if (storage.type === 'memory') throw refuse('storage.type is memory, which stores no messages: use journal');
  if (storage.type === 'level')
    throw refuse('storage.type is level, but backups require journal: stop the node and copy its data directory');
  if (storage.type !== 'journal')
    throw refuse(`storage.type is ${storage.type}, but backups require journal: use the tools of that storage`);
}

/**
 * Prepares the record with which the first start compares its settings. `printed` has those of the backup, which may
 * come from another node. The claims are left out, because the file may be newer than the backup's users.
 */
async function recordSettings(meta: MetaClient, nodeId: number, printed: string): Promise<void> {
  const last = (await readLastSettings(meta, nodeId))?.record;
  const isStored = (await readStoredState(meta)).current !== undefined;
  const record = {
    hasRules: last?.hasRules === true || (!isStored && hasAccessRules(printed)),
    revision: last?.revision,
    limits: last?.limits,
    hasUnknownFile: !isStored,
    // Only a record shows whether the plug-ins authorize, and the metadata of 0.14.0 has none.
    hasUnknownPlugins: last ? last.hasUnknownPlugins : hasPlugins(printed),
  };
  await writeLastSettings(meta, { nodeId, record });
}
