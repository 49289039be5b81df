// Finds the backups in a store, and deletes old backups and unused files.

import { text } from 'node:stream/consumers';
import { RuntimeError } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import { formatContent } from './backup-output.js';
import { type BackupStore, damaged, type StoreEntry } from './backup-store.js';
import {
  clusterIdOf,
  decodeManifest,
  filesNamedIn,
  filesOf,
  MANIFEST_NAME,
  type Manifest,
  markerOf,
  renamedManifestAdvice,
  snapshotOf,
  snapshotWriterIn,
  writerOf,
} from './manifest.js';

/** Enough for 200,000 files. */
const MANIFEST_BYTES_MAX = 64 * MiB;
/** How many files are inspected although neither their name nor their size suggests a manifest. */
const OTHER_FILES_MAX = 100;

export interface ListedBackup {
  readonly name: string;
  /** Undefined if the manifest cannot be read. */
  readonly manifest: Manifest | undefined;
  /** Why the backup cannot be restored, as far as the manifest and the file sizes show. */
  readonly problem: RuntimeError | undefined;
}

/** Yields the backups among the entries of a store, newest first. By default, lists the store. */
export async function* listBackups(
  store: BackupStore,
  entries?: readonly StoreEntry[],
  isWanted = (_name: string) => true,
): AsyncGenerator<ListedBackup> {
  const sizes = sizesOf(entries ?? (await store.list()));
  for (const name of backupNames(sizes).filter(isWanted)) yield await inspect(store, name, sizes);
}

interface OwnFile extends StoreEntry {
  /** The name of the backup that wrote the file. */
  readonly writer: string;
}

/** Returns the files of one cluster. */
export async function listOwnFiles(store: BackupStore, clusterId: string): Promise<OwnFile[]> {
  return ownFiles(await store.list(), clusterId);
}

function ownFiles(entries: readonly StoreEntry[], clusterId: string): OwnFile[] {
  return entries.flatMap((entry) => {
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
  if (chosen === undefined) throw await noBackup(store, entries);
  const renamed = await renamedBackups(store, entries);
  const hidden = renamed.find((one) => (name === undefined ? one.name > chosen : one.name === name));
  if (hidden)
    throw new RuntimeError('BACKUP_REFUSED', `${hidden.advice}. For another backup, pass its manifest to --from`);
  if (!names.includes(chosen))
    throw new RuntimeError('BACKUP_REFUSED', `${store.location} has no backup ${chosen}. See \`backups list\``);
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

export async function noBackup(store: BackupStore, entries: readonly StoreEntry[]): Promise<RuntimeError> {
  const [renamed] = await renamedBackups(store, entries);
  if (renamed) return new RuntimeError('BACKUP_REFUSED', renamed.advice);
  const sizes = sizesOf(entries);
  const writers = entries.flatMap(({ name }) => writerOf(name) ?? []);
  const finished = writers.find((writer) => sizes.has(snapshotOf(writer)) && !sizes.has(markerOf(writer)));
  let why = 'specify the location that was passed to `backups add --to`, and unpack an archive first';
  if (finished !== undefined)
    why = `it has files but no manifest. If ${finished}.json was moved or renamed, put it back`;
  else if (writers.length > 0) why = 'it has files but no manifest, so `backups add` did not finish';
  return new RuntimeError('BACKUP_REFUSED', `${store.location} contains no backup: ${why}`);
}

/** Throws BACKUP_DAMAGED unless every file that the manifest lists is in the store and has the listed size. */
export async function assertComplete(store: BackupStore, manifest: Manifest): Promise<void> {
  const problem = findIncomplete(store, manifest, sizesOf(await store.list()));
  if (problem) throw problem;
}

/** Returns the backups of a cluster that one more backup would displace, newest first. */
export async function expiringBackups(store: BackupStore, clusterId: string, keep: number): Promise<string[]> {
  const expiring: string[] = [];
  let kept = 1;
  for await (const { name, manifest, problem } of listBackups(store, await listOwnFiles(store, clusterId))) {
    if (manifest && kept >= keep) expiring.push(name);
    if (!problem) kept++;
  }
  return expiring;
}

export interface PruneOptions {
  /** The name of the running backup. The files of other clusters and of newer runs are never deleted. */
  readonly run: string;
  /** Default: all. */
  readonly keep?: number | undefined;
  /** Rejects if this run has lost the backup lock. */
  readonly confirm: () => Promise<void>;
  /** Called before backups are deleted, so that an interrupted deletion is recorded too. */
  readonly onDelete?: ((names: readonly string[]) => Promise<void>) | undefined;
}

export interface Pruned {
  /** The names of the deleted backups. */
  readonly deleted: readonly string[];
  /** A line for each reason to retain files that no backup in the store lists. */
  readonly retained: readonly string[];
}

/**
 * Deletes the backups that are older than the newest `keep` complete ones, then the files that provably no manifest
 * lists. A backup exists as long as its metadata snapshot does, unless its marker shows that it never finished: its
 * manifest may have been renamed or moved. A manifest that cannot be read is never deleted.
 *
 * The store is listed once, and the lock is confirmed after that. So no other backup was running at the time of the
 * listing. If this process stalls and another backup starts, the new files are not in the listing and are not deleted.
 */
export async function prune(store: BackupStore, options: PruneOptions): Promise<Pruned> {
  const { run, keep = Number.POSITIVE_INFINITY, confirm } = options;
  const entries = await store.list();
  const files = ownFiles(entries, clusterIdOf(run));
  const sizes = sizesOf(files);
  const renamed = await findRenamed(store, entries);
  const used = new Set(renamed.flatMap((manifest) => manifest.files ?? []));
  const expired: string[] = [];
  const retained: string[] = [];
  /** The newest backup whose files are unknown. It may list any complete file of its own or of an older backup. */
  let unknown = '';
  let kept = 0;
  for await (const { name, manifest, problem } of listBackups(store, files)) {
    if (!manifest) unknown ||= name;
    else if (kept >= keep) expired.push(name);
    else for (const file of filesOf(manifest)) used.add(file.name);
    if (!problem && name <= run) kept++;
  }
  const isUnfinished = (writer: string) => sizes.has(markerOf(writer)) && !sizes.has(`${writer}.json`);
  for (const { name, writer } of files) {
    if (name !== snapshotOf(writer) || used.has(name) || sizes.has(`${writer}.json`) || isUnfinished(writer)) continue;
    if (writer > unknown) unknown = writer;
    retained.push(`the manifest of ${writer} is missing, so its files are retained. To delete them, delete ${name}`);
  }
  for (const { file } of renamed.filter(({ files }) => files === undefined)) {
    unknown = run;
    retained.push(`${file} cannot be read and may be a manifest, so the files of deleted backups are retained`);
  }
  const snapshots = expired.map(snapshotOf).filter((name) => !used.has(name) && unknown !== run);
  const unused = files.filter(({ name, writer }) => {
    if (writer > run || MANIFEST_NAME.test(name) || used.has(name) || snapshots.includes(name)) return false;
    return name.endsWith('.tmp') || writer > unknown || isUnfinished(writer);
  });
  if (expired.length + unused.length > 0) await confirm();
  if (expired.length > 0) await options.onDelete?.(expired);
  // In this order, the next run can complete an interrupted deletion.
  for (const name of [...snapshots, ...expired.map((one) => `${one}.json`)]) await store.delete(name);
  await deleteMarkersLast(store, unused);
  return { deleted: expired, retained };
}

/**
 * Deletes the files of a failed run, unless its manifest was stored. Needs no lock, because no other backup refers to
 * the files of a failed run.
 */
export async function discardRun(store: BackupStore, run: string): Promise<void> {
  const files = (await listOwnFiles(store, clusterIdOf(run))).filter(({ writer }) => writer === run);
  if (!files.some(({ name }) => MANIFEST_NAME.test(name))) await deleteMarkersLast(store, files);
}

async function deleteMarkersLast(store: BackupStore, files: readonly OwnFile[]): Promise<void> {
  const isMarker = ({ name, writer }: OwnFile) => Number(name === markerOf(writer));
  for (const { name } of files.toSorted((a, b) => isMarker(a) - isMarker(b))) await store.delete(name);
}

interface RenamedManifest {
  readonly file: string;
  /** The backup's name and files. Undefined if the file cannot be read. */
  readonly name?: string;
  readonly files?: readonly string[];
}

/**
 * Finds the manifests that a user has renamed or copied. A file is read if it has `.json` in its name or the size of a
 * manifest. Of other files, only the beginning is inspected, and a read error is ignored.
 */
async function findRenamed(store: BackupStore, entries: readonly StoreEntry[]): Promise<RenamedManifest[]> {
  const found: RenamedManifest[] = [];
  const manifestSizes = new Set(entries.filter(({ name }) => MANIFEST_NAME.test(name)).map(({ bytes }) => bytes));
  let otherFiles = 0;
  for (const { name: file, bytes } of entries) {
    if (writerOf(file) !== undefined || bytes > MANIFEST_BYTES_MAX) continue;
    const isLikely = /\.json/i.test(file) || manifestSizes.has(bytes);
    try {
      if (!isLikely && (++otherFiles > OTHER_FILES_MAX || !(await beginsAsManifest(store, file)))) continue;
      const content = await text(store.get(file));
      const name = snapshotWriterIn(content);
      if (name !== undefined) found.push({ file, name, files: filesNamedIn(content) });
    } catch (error) {
      if (!(error instanceof RuntimeError) || error.code !== 'BACKUP_FAILED') throw error;
      if (isLikely) found.push({ file });
    }
  }
  return found;
}

async function beginsAsManifest(store: BackupStore, file: string): Promise<boolean> {
  for await (const chunk of store.get(file)) return snapshotWriterIn(chunk.toString()) !== undefined;
  return false;
}

/** Returns the backups that have only a renamed manifest, each with advice. */
export async function renamedBackups(store: BackupStore, entries: readonly StoreEntry[]) {
  const sizes = sizesOf(entries);
  return (await findRenamed(store, entries)).flatMap(({ file, name }) =>
    name === undefined || sizes.has(`${name}.json`)
      ? []
      : [{ name, advice: renamedManifestAdvice(`${store.location}/${file}`, name) }],
  );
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
