import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Disk, DiskLock } from '@robustmq/wal';
import { MetaError } from '../errors.js';
import { stateDirectoryIn } from './directory-layout.js';
import { isDatabaseLocked } from './level-database.js';

/** Creates the directory if it is missing, and locks it. Errors: DIRECTORY_IN_USE, FAILED. */
export async function lockDirectory(disk: Disk, directory: string): ReturnType<Disk['lock']> {
  try {
    await disk.makeDirectory(directory);
    return await confirmLock(await disk.lock(directory), directory);
  } catch (cause) {
    const reason = errorMessage(cause);
    if (cause instanceof CodedError && cause.code === 'DIRECTORY_IN_USE')
      throw new MetaError('DIRECTORY_IN_USE', `The metadata directory is in use: ${reason}. Stop the node first.`, {
        cause,
      });
    throw new MetaError('FAILED', `The directory ${directory} cannot be created or written: ${reason}.`, { cause });
  }
}

/** Releases an unproven lock, and rejects with DIRECTORY_IN_USE, if the state in this metadata directory is open. */
export async function confirmLock(lock: DiskLock, directory: string): Promise<DiskLock> {
  const state = stateDirectoryIn(directory, 'metadata');
  if (!lock.isUnproven || !(await isDatabaseLocked(state))) return lock;
  await lock.release();
  throw new MetaError(
    'DIRECTORY_IN_USE',
    `${state} is in use by another process, through another mount. Stop that process or choose another directory`,
  );
}
