// Builds the error for a startup that ran out of disk space: which disk, how much it needs, and what to do.

import { join } from 'node:path';
import { MiB } from '@robustmq/stdx/byte-size';
import { type Disk, isDiskFull } from '@robustmq/wal';
import { JournalError } from '../model/errors.js';

/** Space for checkpoints, sidecars and the start of a new segment. */
const SMALL_FILES_BYTES = MiB;

/** Wraps an out-of-space error with the space that startup needs. Returns other errors unchanged. */
export async function explainStartupError(
  error: unknown,
  directories: readonly string[],
  disk: Disk,
): Promise<unknown> {
  if (!isOutOfSpace(error)) return error;
  const lines = await Promise.all(directories.map((directory) => describe(directory, disk)));
  const message = `not enough disk space to open the journal: ${lines.join('; ')}. Free that much and restart; no data is lost`;
  return new JournalError('DISK_FULL', message, { cause: error });
}

function isOutOfSpace(error: unknown): boolean {
  const { code, cause } = error as { code?: unknown; cause?: unknown }; // any thrown value
  return isDiskFull(error) || code === 'DISK_FULL' || (cause !== undefined && isOutOfSpace(cause));
}

async function describe(directory: string, disk: Disk): Promise<string> {
  const freeBytes = await disk.freeBytes(directory).catch(() => 0);
  const neededBytes = (await walBytes(join(directory, 'wal'), disk).catch(() => 0)) + SMALL_FILES_BYTES;
  return `${directory} has ${Math.floor(freeBytes / MiB)} MiB free and may need ${Math.ceil(neededBytes / MiB)}`;
}

/** Returns the size of the WAL, which is an upper bound on what replay writes to segment files. */
async function walBytes(directory: string, disk: Disk): Promise<number> {
  let bytes = 0;
  for (const name of await disk.list(directory)) {
    const file = await disk.open(join(directory, name), 'read');
    bytes += await file.size().finally(() => file.close());
  }
  return bytes;
}
