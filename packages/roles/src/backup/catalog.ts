// Finds the backups in a store, and deletes old backups and unused files.

import { RuntimeError } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import { formatContent } from './backup-output.js';
import { type BackupStore, damaged, type StoreEntry } from './backup-store.js';
import { clusterIdOf, decodeManifest, filesOf, MANIFEST_NAME, type Manifest, writerOf } from './manifest.js';

/** Enough for 200,000 files. */
const MANIFEST_BYTES_MAX = 64 * MiB;

export interface ListedBackup {
  readonly name: string;
  /** Undefined if the manifest cannot be read. */
  readonly manifest: Manifest | undefined;
  /** Why the backup cannot be restored, as far as the manifest and the file sizes show. */
  readonly problem: RuntimeError | undefined;
}

/** Yields the backups among the entries of a store, newest first. By default, lists the store. */
export async function* listBackups(store: BackupStore, entries?: readonly StoreEntry[]): AsyncGenerator<ListedBackup> {
  const sizes = sizesOf(entries ?? (await store.list()));
  for (const name of backupNames(sizes)) yield await inspect(store, name, sizes);
}

/** Returns the files of one cluster, each with the name of the backup that wrote it. */
export async function listOwnFiles(store: BackupStore, clusterId: string) {
  return (await store.list()).flatMap((entry) => {
    const writer = writerOf(entry.name);
    return writer !== undefined && clusterIdOf(writer) === clusterId ? [{ ...entry, writer }] : [];
  });
}

/** Returns the name of the newest backup of each cluster, newest first. */
export function newestOfEachCluster(entries: readonly StoreEntry[]): string[] {
  const newest = new Map<string, string>();
  for (const name of backupNames(sizesOf(entries)))
    if (!newest.has(clusterIdOf(name))) newest.set(clusterIdOf(name), name);
  return [...newest.values()];
}

/**
 * Returns the named backup, or the newest. Never falls back to an older backup, which would lose data that the user
 * expects, and never chooses between clusters. Errors: BACKUP_REFUSED, BACKUP_DAMAGED.
 */
export async function openBackup(store: BackupStore, name?: string): Promise<Manifest> {
  const entries = await store.list();
  const sizes = sizesOf(entries);
  const names = backupNames(sizes);
  const newest = newestOfEachCluster(entries);
  if (name === undefined && newest.length > 1) throw await severalClusters(store, newest, sizes);
  const chosen = name ?? newest[0];
  if (chosen === undefined) throw noBackup(store, entries);
  if (!names.includes(chosen))
    throw new RuntimeError('BACKUP_REFUSED', `${store.location} has no backup ${chosen}. See \`backup list\``);
  const { manifest, problem } = await inspect(store, chosen, sizes);
  if (problem || !manifest) throw problem;
  return manifest;
}

async function severalClusters(store: BackupStore, newest: readonly string[], sizes: Sizes): Promise<RuntimeError> {
  const lines = [
    `${store.location} contains backups of ${newest.length} clusters; a restored or re-created cluster counts as a new one. Pass one manifest to --from. The newest of each cluster:`,
  ];
  for (const name of newest) {
    const { manifest, problem } = await inspect(store, name, sizes);
    const content = manifest && !problem ? `${manifest.cluster}: ${formatContent(manifest.counts)}` : 'UNUSABLE';
    lines.push(`  ${store.location}/${name}.json   ${content}`);
  }
  return new RuntimeError('BACKUP_REFUSED', lines.join('\n'));
}

export function noBackup({ location }: BackupStore, entries: readonly StoreEntry[]): RuntimeError {
  const why = entries.some(({ name }) => writerOf(name) !== undefined)
    ? 'it has files but no manifest, so `backup create` did not finish'
    : 'specify the location that was passed to `backup create --to`';
  return new RuntimeError('BACKUP_REFUSED', `${location} contains no backup: ${why}`);
}

/** Throws BACKUP_DAMAGED unless every file that the manifest lists is in the store and has the listed size. */
export async function assertComplete(store: BackupStore, manifest: Manifest): Promise<void> {
  const problem = findIncomplete(store, manifest, sizesOf(await store.list()));
  if (problem) throw problem;
}

export interface PruneOptions {
  /** The name of the running backup. The files of other clusters and of newer runs are never deleted. */
  readonly run: string;
  /** Default: all. */
  readonly keep?: number | undefined;
  /** Rejects if this run has lost the backup lock. */
  readonly confirm: () => Promise<void>;
}

/**
 * Deletes the backups that are older than the newest `keep` complete ones, then the files that no manifest lists.
 * Returns the names of the deleted backups. A manifest that cannot be read is never deleted.
 *
 * The store is listed once, and the lock is confirmed after that. So no other backup was running at the time of the
 * listing. If this process stalls and another backup starts, the new files are not in the listing and are not deleted.
 */
export async function prune(store: BackupStore, options: PruneOptions): Promise<string[]> {
  const { run, keep = Number.POSITIVE_INFINITY, confirm } = options;
  const files = await listOwnFiles(store, clusterIdOf(run));
  const expired: string[] = [];
  const used = new Set<string>();
  /**
   * The newest backup with an unreadable manifest. Complete files from this backup and older ones are retained, because
   * the manifest may list them.
   */
  let unreadable = '';
  let kept = 0;
  for await (const { name, manifest, problem } of listBackups(store, files)) {
    if (!manifest) unreadable ||= name;
    else if (kept >= keep) expired.push(name);
    else for (const file of filesOf(manifest)) used.add(file.name);
    if (!problem && name <= run) kept++;
  }
  const unused = files.filter(({ name, writer }) => {
    if (writer > run || MANIFEST_NAME.test(name)) return false;
    return name.endsWith('.tmp') || (writer > unreadable && !used.has(name));
  });
  if (expired.length + unused.length > 0) await confirm();
  for (const name of expired) await store.delete(`${name}.json`);
  for (const { name } of unused) await store.delete(name);
  return expired;
}

/**
 * Deletes the files of a failed run, unless its manifest was stored. Needs no lock, because no other backup refers to
 * the files of a failed run.
 */
export async function discardRun(store: BackupStore, run: string): Promise<void> {
  const files = (await listOwnFiles(store, clusterIdOf(run))).filter(({ writer }) => writer === run);
  if (!files.some(({ name }) => MANIFEST_NAME.test(name))) for (const { name } of files) await store.delete(name);
}

type Sizes = ReadonlyMap<string, number>;

const sizesOf = (entries: readonly StoreEntry[]): Sizes => new Map(entries.map(({ name, bytes }) => [name, bytes]));

function backupNames(sizes: Sizes): string[] {
  return [...sizes.keys()]
    .flatMap((name) => MANIFEST_NAME.exec(name)?.[1] ?? [])
    .sort()
    .reverse();
}

async function inspect(store: BackupStore, name: string, sizes: Sizes): Promise<ListedBackup> {
  const file = `${name}.json`;
  try {
    if ((sizes.get(file) ?? 0) > MANIFEST_BYTES_MAX) throw damaged(store, file, 'it is too large for a manifest');
    const chunks: Buffer[] = [];
    for await (const chunk of store.get(file)) chunks.push(chunk);
    const manifest = decodeManifest(store, name, Buffer.concat(chunks));
    return { name, manifest, problem: findIncomplete(store, manifest, sizes) };
  } catch (error) {
    if (error instanceof RuntimeError) return { name, manifest: undefined, problem: error };
    throw error;
  }
}

function findIncomplete(store: BackupStore, manifest: Manifest, sizes: Sizes): RuntimeError | undefined {
  const file = filesOf(manifest).find(({ name, bytes }) => sizes.get(name) !== bytes);
  if (!file) return undefined;
  const found = sizes.get(file.name);
  if (found !== undefined) return damaged(store, file.name, `it has ${found} bytes instead of ${file.bytes}`);
  return new RuntimeError('BACKUP_DAMAGED', `${file.name} is missing from ${store.location}`);
}
