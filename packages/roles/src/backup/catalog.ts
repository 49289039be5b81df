// Finds the backups in a store, and deletes old backups and unused files.

import { RuntimeError } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import { type BackupStore, damaged, type StoreEntry } from './backup-store.js';
import { decodeManifest, FILE_NAME, filesOf, INCOMPLETE_NAME, MANIFEST_NAME, type Manifest } from './manifest.js';

/** Enough for 200,000 files. */
const MANIFEST_BYTES_MAX = 64 * MiB;

export interface ListedBackup {
  readonly name: string;
  /** Undefined if the manifest cannot be read. */
  readonly manifest: Manifest | undefined;
  /** Why the backup cannot be restored, as far as the manifest and the file sizes show. */
  readonly problem: RuntimeError | undefined;
}

/** Yields the backups in a store, newest first. */
export async function* listBackups(store: BackupStore): AsyncGenerator<ListedBackup> {
  const sizes = sizesOf(await store.list());
  for (const name of backupNames(sizes)) yield await inspect(store, name, sizes);
}

/**
 * Returns the named backup, or the newest. Never falls back to an older backup, which would lose data that the user
 * expects. Errors: BACKUP_REFUSED, BACKUP_DAMAGED.
 */
export async function openBackup(store: BackupStore, name?: string): Promise<Manifest> {
  const entries = await store.list();
  const sizes = sizesOf(entries);
  const names = backupNames(sizes);
  const chosen = name ?? names[0];
  if (chosen === undefined) throw noBackup(store, entries);
  if (!names.includes(chosen))
    throw new RuntimeError('BACKUP_REFUSED', `${store.location} has no backup ${chosen}. See \`backup list\``);
  const { manifest, problem } = await inspect(store, chosen, sizes);
  if (problem || !manifest) throw problem;
  return manifest;
}

export function noBackup({ location }: BackupStore, entries: readonly StoreEntry[]): RuntimeError {
  const why = entries.some(({ name }) => FILE_NAME.test(name.replace(/\.tmp$/, '')))
    ? 'it has files but no manifest, so `backup create` did not finish'
    : 'specify the location that was passed to `backup create --to`';
  return new RuntimeError('BACKUP_REFUSED', `${location} contains no backup: ${why}`);
}

/** Throws BACKUP_DAMAGED unless the store has all files of the manifest in full size. */
export async function assertComplete(store: BackupStore, manifest: Manifest): Promise<void> {
  const problem = findIncomplete(store, manifest, sizesOf(await store.list()));
  if (problem) throw problem;
}

/**
 * Deletes the backups that are older than the newest `keep` complete ones, then the files that no manifest lists.
 * Returns the names of the deleted backups. Requires the backup lock, because the files of a running backup are not
 * listed yet. Files with other names are never deleted.
 */
export async function prune(store: BackupStore, keep = Number.POSITIVE_INFINITY): Promise<string[]> {
  const deleted: string[] = [];
  const used = new Set<string>();
  /** The newest unreadable manifest may list any file up to its own. */
  let unreadable = '';
  let kept = 0;
  for await (const { name, manifest, problem } of listBackups(store)) {
    if (kept >= keep) {
      await store.delete(`${name}.json`);
      deleted.push(name);
    } else if (manifest) for (const file of filesOf(manifest)) used.add(file.name);
    else unreadable ||= name;
    if (!problem) kept++;
  }
  for (const { name } of await store.list()) {
    const writer = FILE_NAME.exec(name)?.[1];
    const isUnused = writer !== undefined && writer > unreadable && !used.has(name);
    if (isUnused || INCOMPLETE_NAME.test(name)) await store.delete(name);
  }
  return deleted;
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
