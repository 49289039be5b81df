// Fills an empty data directory for `restore` and `import`. recover.json blocks startup until the directory is
// complete, even after a crash.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Config, openDataDirectory, RuntimeError, renewIdentity } from '@robustmq/node-runtime';
import { type Disk, nodeDisk } from '@robustmq/wal';
import { preserveOwnership } from '../data-directory/file-ownership.js';
import { removeRequest, writeRequest } from './recovery-request.js';

export interface EmptyDirectories {
  readonly disk: Disk;
  readonly metaDirectory: string;
  readonly journalDirectory: string;
}

/**
 * Locks the data directory and runs `fill`, which must close its stores before it returns. If it fails, its output is
 * deleted so that the command can be repeated, and startup remains blocked. With `staysBlocked`, the caller unblocks
 * it with removeRequest(). Errors: DATA_PATH_MISMATCH if the directory is not empty.
 */
export async function fillDataDirectory<Result>(
  config: Config,
  fill: (directories: EmptyDirectories) => Promise<Result>,
  { isImported = false, isMetadataOnly = false, staysBlocked = false } = {},
): Promise<Result> {
  const { node_id: nodeId, cluster_name: clusterName, data_path: path } = config;
  const disk = nodeDisk();
  using ownership = preserveOwnership(config);
  const options = { path, clusterName, nodeId, metadata: config.meta.backend };
  await using data = await openDataDirectory(options, { disk }).catch(ownership.cancelIfRefused);
  const journalDirectory = config.journal.data_dirs[0] ?? data.within('journal');
  const metaDirectory = data.within('meta');
  const directoriesToFill = isMetadataOnly ? [metaDirectory] : [journalDirectory, metaDirectory];
  for (const directory of directoriesToFill) await assertEmpty(disk, directory);
  await writeRequest(disk, path, 'restoring');
  let result: Result;
  try {
    result = await fill({ disk, metaDirectory, journalDirectory });
    if (isImported) await renewIdentity({ ...options, isImported }, { disk }, data.id);
  } catch (error) {
    // Ignore cleanup errors, because the original error matters more. If files remain, the next attempt reports that
    // the directory is not empty.
    for (const directory of directoriesToFill) await clear(disk, directory).catch(() => {});
    throw error;
  }
  if (!staysBlocked) await removeRequest(disk, path);
  return result;
}

/** Applies the same check as fillDataDirectory() without creating anything, for a dry run. */
export async function checkDataDirectoryEmpty({ data_path: path, journal }: Config): Promise<void> {
  const disk = nodeDisk();
  for (const directory of [journal.data_dirs[0] ?? join(path, 'journal'), join(path, 'meta')])
    if (await disk.exists(directory)) await assertEmpty(disk, directory);
}

/** Ignores locks, and the directory that a file system creates at its mount point. */
async function contentOf(disk: Disk, directory: string): Promise<string[]> {
  return (await disk.list(directory)).filter((name) => !name.startsWith('LOCK') && name !== 'lost+found');
}

async function assertEmpty(disk: Disk, directory: string): Promise<void> {
  const names = await contentOf(disk, directory);
  if (names.length === 0) return;
  const found = names.slice(0, 3).join(', ');
  throw new RuntimeError(
    'DATA_PATH_MISMATCH',
    `${directory} is not empty (${found}). Use an empty data_path; nothing was changed`,
  );
}

async function clear(disk: Disk, directory: string): Promise<void> {
  for (const name of await contentOf(disk, directory)) await rm(join(directory, name), { recursive: true });
}
