import { isOutOfDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import type { Disk, DiskFile } from './disk.js';

/** A failed sync. It is never retried, even if the disk was only full, because the state on disk is unknown. */
export class SyncFailure extends Error {
  override readonly name = 'SyncFailure';
}

export async function datasyncOnce(file: DiskFile): Promise<void> {
  try {
    await file.datasync();
  } catch (cause) {
    throw new SyncFailure(`the sync of ${file.path} failed`, { cause });
  }
}

export async function syncDirectoryOnce(disk: Disk, directory: string): Promise<void> {
  try {
    await disk.syncDirectory(directory);
  } catch (cause) {
    if (isOutOfDescriptors(cause)) throw cause; // the directory was not opened, so no sync has failed
    throw new SyncFailure(`the sync of the directory ${directory} failed`, { cause });
  }
}
