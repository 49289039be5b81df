// Opens as many of the node's data directories as possible.
//
// Invariant: a configuration error aborts startup. A failed disk does not, provided that its data has other replicas
// (disk/missing-disk-check.ts).

import { at } from '@robustmq/stdx/at';
import type { Disk } from '@robustmq/wal';
import { JournalError } from '../model/errors.js';
import type { ResolvedJournalOptions } from '../model/options.js';
import type { LoadedRegistry } from '../registry/journal-metadata-store.js';
import { type JournalDirectory, openJournalDirectory } from './directory-lock-and-identity.js';
import type { FailedDisk } from './missing-disk-check.js';
import { closeQuietly, type OpenDisk, type OpenDiskDeps, openDisk } from './open-disk.js';

export interface FoundDirectories {
  readonly directories: readonly JournalDirectory[];
  readonly failed: readonly FailedDisk[];
}

/** Locks the journal's directories and reads their identities. */
export async function findDirectories(options: ResolvedJournalOptions, disk: Disk): Promise<FoundDirectories> {
  const targets = options.directories.map((directory) => ({ directory }));
  const open = async ({ directory }: { readonly directory: string }) => {
    if (options.missingDirectories === 'refused' && !(await disk.exists(directory)))
      throw new JournalError(
        'DISK_MISSING',
        `${directory} does not exist: mount its disk, or create the directory for a new disk`,
      );
    return await openJournalDirectory(disk, directory, options);
  };
  const { opened: directories, failed } = await openEach(targets, open, ({ lock }) => lock.release());
  const twin = directories.find(
    ({ incarnation }, at) => directories.findIndex((other) => other.incarnation === incarnation) < at,
  );
  if (!twin) return { directories, failed };
  for (const { lock } of directories) await lock.release();
  throw new JournalError(
    'DIRECTORY_FOREIGN',
    `${twin.directory} is a copy of another directory of this node: remove it, or configure only one of them`,
  );
}

/** Replays the WAL of each directory. Releases the locks of the directories that fail. */
export async function openDisks(
  { directories, failed }: FoundDirectories,
  known: { readonly options: ResolvedJournalOptions; readonly loaded: LoadedRegistry },
  deps: OpenDiskDeps,
): Promise<{ readonly disks: readonly OpenDisk[]; readonly failed: readonly FailedDisk[] }> {
  const { opened: disks, failed: broken } = await openEach(
    directories,
    (one) => openDisk(one, known, deps),
    closeQuietly,
  );
  for (const { directory, lock } of directories)
    if (!disks.some((disk) => disk.directory === directory)) await lock.release();
  return { disks, failed: [...failed, ...broken] };
}

/**
 * Opens each directory and collects the disk failures. If there is a configuration error, or if no directory could be
 * opened, closes everything and throws.
 */
async function openEach<Target extends { readonly directory: string }, Opened>(
  targets: readonly Target[],
  open: (target: Target) => Promise<Opened>,
  close: (opened: Opened) => Promise<void>,
): Promise<{ readonly opened: readonly Opened[]; readonly failed: readonly FailedDisk[] }> {
  const outcomes = await Promise.allSettled(targets.map(open));
  const opened = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
  const failed = outcomes.flatMap((outcome, index): FailedDisk[] => {
    const { directory } = at(targets, index);
    return outcome.status === 'rejected' ? [{ directory, cause: outcome.reason }] : [];
  });
  // A configuration error aborts startup.
  const refused = opened.length === 0 ? failed[0] : failed.find(({ cause }) => !isDiskFault(cause));
  if (!refused) return { opened, failed };
  for (const one of opened) await close(one);
  throw refused.cause;
}

const DISK_FAULT_CODES: ReadonlySet<unknown> = new Set(['DISK_MISSING', 'CORRUPT', 'FAILED']);

/**
 * Returns whether the error is a disk fault (a system error, corruption or a failed sync) rather than a configuration
 * error.
 */
function isDiskFault(error: unknown): boolean {
  const { code, cause } = error as { code?: unknown; cause?: unknown }; // any thrown value
  if (DISK_FAULT_CODES.has(code) || /^E[A-Z]+$/.test(String(code))) return true;
  return cause !== undefined && isDiskFault(cause);
}
