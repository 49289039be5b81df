// Verifies the checksums of a closed LevelDB. LevelDB itself skips a bad record of a log when it opens, and then deletes
// the log. It never checks the blocks of a table, and the addon has no option for either.

import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { logSizesAtClose } from './clean-close.js';
import { type IsSynced, type LogState, scanLog, scanManifest, TableScanner, withFile } from './file-scans.js';
import type { LiveFiles } from './manifest-format.js';

export interface LevelDamage {
  readonly kind: 'damaged';
  /** Names the file. */
  readonly problem: string;
}

/** Called with a progress message before each file, and with undefined after the last. */
export type OnVerifying = (text: string | undefined) => void;

export interface LevelVerification {
  readonly isSynced: IsSynced;
  /** Whether to read the tables. Opening does not change them, so a reopen can leave them out. */
  readonly readsTables: boolean;
  /** Whether another process has the database open. Its files then change while they are read. */
  readonly isLocked: () => Promise<boolean>;
  readonly onProgress?: OnVerifying | undefined;
}

export type LevelVerdict =
  | LevelDamage
  | { readonly kind: 'locked' }
  /** `tornBytes` at the ends of the logs are not intact, which a crash can explain. */
  | { readonly kind: 'usable'; readonly tornBytes: number };

export interface DataFile {
  readonly kind: 'log' | 'table';
  readonly name: string;
  readonly number: number;
}

export interface Inventory {
  readonly kind: 'listed';
  readonly manifest: string;
  readonly manifestState: LogState;
  readonly live: LiveFiles;
  /** The live files, all of which exist. */
  readonly files: readonly DataFile[];
  readonly closedSizes: Readonly<Record<string, number>> | undefined;
}

const damage = (problem: string): LevelDamage => ({ kind: 'damaged', problem });
const damagedAt = (name: string, at: number): LevelDamage => damage(`${name} is corrupt at byte ${at}`);

/** Call it before each open, with the directory lock. It changes nothing, except that it cuts off a manifest's torn end. */
export async function verifyLevelFiles(directory: string, options: LevelVerification): Promise<LevelVerdict> {
  try {
    const inventory = await listLiveFiles(directory);
    if (inventory === undefined) return { kind: 'usable', tornBytes: 0 };
    const verdict = inventory.kind === 'damaged' ? inventory : await verifyLiveFiles(directory, inventory, options);
    if (verdict.kind === 'damaged') return (await options.isLocked()) ? { kind: 'locked' } : verdict;
    if (inventory.kind === 'listed' && inventory.manifestState.kind === 'torn') {
      if (await options.isLocked()) return { kind: 'locked' };
      // LevelDB would refuse garbage there. The record is not needed, because no file that it replaces was deleted.
      const { at } = inventory.manifestState;
      await withFile(join(directory, inventory.manifest), 'r+', (file) => file.truncate(at));
    }
    return verdict;
  } catch (error) {
    if (isMissing(error) && (await options.isLocked())) return { kind: 'locked' };
    throw error;
  }
}

type LevelClass = new (directory: string, options: object) => { open(): Promise<void> };

/** Returns whether another process holds LevelDB's own lock. The directory must exist. */
export async function isLevelLocked(directory: string, Level: LevelClass): Promise<boolean> {
  // With these options, LevelDB takes its file lock, and then fails without reading the database.
  const db = new Level(directory, { createIfMissing: false, errorIfExists: true });
  return (await db.open().catch((error) => error.cause?.code)) === 'LEVEL_LOCKED';
}

function isMissing(error: unknown): boolean {
  return Reflect.get(Object(error), 'code') === 'ENOENT';
}

export function dataFilesOf(names: readonly string[]): DataFile[] {
  return names
    .filter((name) => /^\d+\.(log|ldb|sst)$/.test(name))
    .map((name) => ({ kind: name.endsWith('.log') ? 'log' : 'table', name, number: Number.parseInt(name, 10) }));
}

/** Returns undefined if the directory has no database yet. */
export async function listLiveFiles(directory: string): Promise<Inventory | LevelDamage | undefined> {
  const names = await readdir(directory).catch((error: unknown): string[] => {
    if (isMissing(error)) return [];
    throw error;
  });
  const present = dataFilesOf(names);
  if (!names.includes('CURRENT')) {
    // LevelDB would create a new database, and delete the tables.
    for (const { name } of present)
      if ((await stat(join(directory, name))).size > 0) return damage('CURRENT is missing');
    return undefined;
  }
  const [, manifest] = /^(MANIFEST-\d+)\n$/.exec(await readFile(join(directory, 'CURRENT'), 'latin1')) ?? [];
  if (manifest === undefined) return damage('CURRENT names no manifest');
  if (!names.includes(manifest)) return damage(`${manifest}, which CURRENT names, is missing`);
  const { live, state } = await scanManifest(directory, manifest);
  if (state.kind === 'damaged') return damagedAt(manifest, state.at);
  const { tables, firstLog } = live;
  if (firstLog === undefined) return damage(`${manifest} is incomplete or corrupt`);
  const closedSizes = await logSizesAtClose(directory, names, manifest);
  const files = present.filter(({ kind, number }) => (kind === 'log' ? number >= firstLog : tables.has(number)));
  const closedLogs = dataFilesOf(Object.keys(closedSizes ?? {})).map(({ number }) => number);
  const logs = [firstLog, ...closedLogs].filter((number) => number > 0 && number >= firstLog);
  for (const [kind, numbers] of [
    ['table', [...tables.keys()]],
    ['log', logs],
  ] as const) {
    const found = new Set(files.filter((file) => file.kind === kind).map(({ number }) => number));
    const missing = numbers.find((number) => !found.has(number));
    if (missing === undefined) continue;
    if (state.kind === 'torn') return damagedAt(manifest, state.at);
    return damage(`${String(missing).padStart(6, '0')}.${kind === 'log' ? 'log' : 'ldb'} is missing`);
  }
  return { kind: 'listed', manifest, manifestState: state, live, files, closedSizes };
}

async function verifyLiveFiles(
  directory: string,
  { live, files, closedSizes }: Inventory,
  { isSynced, readsTables, onProgress }: LevelVerification,
): Promise<LevelVerdict> {
  let tornBytes = 0;
  let scanner: TableScanner | undefined;
  for (const [index, { kind, name, number }] of files.entries()) {
    onProgress?.(`verifying ${directory}, file ${index + 1} of ${files.length}`);
    const path = join(directory, name);
    if (kind === 'log') {
      const log = await scanLog(path, { isSynced, sequenceMin: live.lastSequence });
      const closedBytes = closedSizes?.[name];
      if (log.kind === 'damaged' || (log.kind === 'torn' && closedBytes !== undefined)) return damagedAt(name, log.at);
      if (closedBytes !== undefined && log.bytes !== closedBytes)
        return damage(`${name} has ${log.bytes} bytes instead of ${closedBytes}`);
      if (log.kind === 'torn') tornBytes += log.bytes - log.at;
    } else if (readsTables) {
      scanner ??= new TableScanner();
      const table = await scanner.scan(path, live.tables.get(number) ?? 0);
      const first = table.kind === 'unreadable' ? table : (table.damaged[0] ?? table.filters);
      if (first) return damagedAt(name, first.at);
    }
  }
  onProgress?.(undefined);
  return { kind: 'usable', tornBytes };
}
