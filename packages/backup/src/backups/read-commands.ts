// The commands that read a backup: `backup list`, `backup check` and `restore --from`. None needs a running cluster.

import { snapshotChanges } from '@robustmq/meta-raft';
import { EXIT_CODES, type ExitCode, type LoadedConfig, printConfig, RuntimeError } from '@robustmq/node-runtime';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { openSource } from './backup-location.js';
import {
  type BackupTerminal,
  counted,
  formatBytes,
  formatContent,
  observeReads,
  omissionsOf,
  progressReporter,
} from './backup-output.js';
import type { BackupStore } from './backup-store.js';
import {
  type ListedBackup,
  listBackups,
  newestOfEachCluster,
  noBackup,
  openBackup,
  renamedBackups,
} from './catalog.js';
import { checkBackup } from './check-backup.js';
import { bytesOf, clusterIdOf, type Manifest } from './manifest.js';
import { restoreBackup } from './restore-backup.js';
import { nextSteps } from './restore-node.js';
import { differingSettings } from './settings-difference.js';

export async function listCommand(
  loaded: LoadedConfig,
  { from, json }: { readonly from: string; readonly json?: boolean | undefined },
  { print, remark, stop }: BackupTerminal,
): Promise<undefined> {
  const { store, name } = openSource(from, loaded, stop);
  const entries = await store.list();
  const rows: BackupRow[] = [];
  for await (const backup of listBackups(store, entries))
    if ((name ?? backup.name) === backup.name) rows.push(rowOf(backup));
  if (json) print(JSON.stringify(rows, undefined, 2));
  else if (rows.length === 0) throw await noBackup(store, entries);
  else for (const line of formatRows(rows)) print(line);
  for (const { advice } of name === undefined ? await renamedBackups(store, entries) : []) remark(advice);
}

/** Groups the backups by cluster if there are several. */
function formatRows(rows: readonly BackupRow[]): string[] {
  const ids = [...new Set(rows.map(({ clusterId }) => clusterId))];
  if (ids.length === 1) return rows.map(formatRow);
  return ids.flatMap((id, index) => {
    const own = rows.filter(({ clusterId }) => clusterId === id);
    const name = own.find(({ cluster }) => cluster !== undefined)?.cluster ?? 'name unknown';
    return [
      `${index === 0 ? 'cluster' : 'another cluster'} ${id} (${name}):`,
      ...own.map((row) => `  ${formatRow(row)}`),
    ];
  });
}

type BackupRow = ReturnType<typeof rowOf>;

function rowOf({ name, manifest, problem }: ListedBackup) {
  const { cluster, createdMs, version, counts } = manifest ?? {};
  const bytes = manifest && bytesOf(manifest);
  return { name, cluster, clusterId: clusterIdOf(name), createdMs, version, counts, bytes, problem: problem?.message };
}

function formatRow({ name, counts, bytes = 0, problem }: BackupRow): string {
  return `${name}   ${counts && !problem ? `${formatContent(counts)}, ${formatBytes(bytes)}` : `UNUSABLE: ${problem}`}`;
}

export async function checkCommand(
  loaded: LoadedConfig,
  { from, restore }: { readonly from: string; readonly restore?: boolean | undefined },
  terminal: BackupTerminal,
): Promise<undefined> {
  const { store, name } = openSource(from, loaded, terminal.stop);
  const entries = await store.list();
  const names = name === undefined ? newestOfEachCluster(entries) : [name];
  if (names.length === 0) throw await noBackup(store, entries);
  for (const one of names) await checkOne(loaded, { store, name: one, restore }, terminal);
}

async function checkOne(
  loaded: LoadedConfig,
  {
    store,
    name,
    restore,
  }: { readonly store: BackupStore; readonly name: string; readonly restore: boolean | undefined },
  terminal: BackupTerminal,
): Promise<void> {
  const manifest = await openBackup(store, name);
  const checking = withProgress('checking', { store, manifest }, terminal);
  const counts = await checkBackup(manifest, { store: checking, keys: snapshotChanges, clock });
  terminal.print(formatContent({ ...manifest.counts, ...counts }));
  for (const line of omissionsOf(manifest)) terminal.print(line);
  if (restore) {
    const { trialRestore } = await import('./trial-restore.js');
    await trialRestore(loaded, manifest, { store: withProgress('restoring', { store, manifest }, terminal), clock });
    terminal.print('restored into a temporary directory: all sessions and messages are present');
  }
  terminal.print(`${manifest.name} is valid: all files are intact, and every cursor is within the copied messages`);
}

export async function restoreCommand(
  loaded: LoadedConfig,
  { from, takeOver }: { readonly from: string; readonly takeOver: boolean },
  terminal: BackupTerminal,
): Promise<ExitCode> {
  const { store, name } = openSource(from, loaded, terminal.stop);
  const manifest = await openBackup(store, name);
  const restoring = withProgress('restoring', { store, manifest }, terminal);
  const restored = await restoreBackup(loaded, manifest, { store: restoring, clock, takeOver });
  const { counts, settings } = restored;
  const { cluster_name: cluster } = loaded.config;
  const differences = differingSettings({ backup: settings, here: printConfig(loaded) });
  const lines = [
    `${formatContent({ ...manifest.counts, ...counts })}: as of ${manifest.name}`,
    ...omissionsOf(manifest),
    counts.expired > 0 &&
      `expired by their Message Expiry Interval and not delivered: ${counted(counts.expired, 'message')}`,
    ...restored.ageWarnings,
    cluster !== manifest.cluster && `the backup is of the cluster ${manifest.cluster}; it is restored as ${cluster}`,
    differences.length > 0 &&
      `settings that differ from those of the backup, ${store.location}/${manifest.settings.name} (secrets are not compared):`,
    ...differences,
    /^\[journal\.tier\]\nbucket =/m.test(settings) &&
      'this cluster neither uses nor deletes the objects of the original cluster in tiered storage (docs/backup.md)',
    ...nextSteps(loaded, restored),
  ];
  for (const line of lines) if (line) terminal.print(line);
  return EXIT_CODES.ok;
}

/** Returns a store that reports the progress of reading a backup, and stops at a signal. */
function withProgress(
  action: string,
  { store, manifest }: { readonly store: BackupStore; readonly manifest: Manifest },
  { remark, stop }: BackupTerminal,
): BackupStore {
  const report = progressReporter(clock, remark);
  return observeReads(store, (bytes) => {
    if (stop.aborted) throw new RuntimeError('INTERRUPTED', `${action} ${manifest.name} was interrupted`);
    report(() => `${action} ${manifest.name}: ${formatBytes(bytes)} of ${formatBytes(bytesOf(manifest))}`);
  });
}
