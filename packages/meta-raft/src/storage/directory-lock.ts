import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Disk } from '@robustmq/wal';
import { MetaError } from '../errors.js';

/** Creates the directory if it is missing, and locks it. Errors: DIRECTORY_IN_USE, FAILED. */
export async function lockDirectory(disk: Disk, directory: string): ReturnType<Disk['lock']> {
  try {
    await disk.makeDirectory(directory);
    return await disk.lock(directory);
  } catch (cause) {
    const reason = errorMessage(cause);
    if (cause instanceof CodedError && cause.code === 'DIRECTORY_IN_USE')
      throw new MetaError('DIRECTORY_IN_USE', `The metadata directory is in use: ${reason}. Stop the node first.`, {
        cause,
      });
    throw new MetaError('FAILED', `The directory ${directory} cannot be created or written: ${reason}.`, { cause });
  }
}
