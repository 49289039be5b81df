// Replaces a file atomically. Once a write has resolved, the content and the name survive a power loss.

import { randomUUID } from 'node:crypto';
import { type FileHandle, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { createPrivateFile } from '@robustmq/stdx/private-files';
import type { Disk, DiskFile } from './disk.js';
import { nodeDisk } from './node-disk.js';

interface Draft {
  readonly temporary: string;
  readonly file: Pick<DiskFile, 'datasync' | 'close'>;
  readonly write: () => Promise<void>;
}

/** Writes a small file of a data directory. The caller must be its only writer. */
export async function writeFileDurably(disk: Disk, path: string, text: string): Promise<void> {
  const temporary = `${path}.tmp`;
  const file = await disk.open(temporary, 'read-write');
  const write = async (): Promise<void> => {
    await file.truncate(0);
    await file.write([Buffer.from(text)], 0);
  };
  await commit(disk, path, { temporary, file, write });
}

/** Writes a file that other users cannot read. If `write` rejects, nothing changes. `temporary` must not exist. */
export async function writePrivateFileDurably(
  path: string,
  write: (file: FileHandle) => Promise<void>,
  temporary = `${path}.${randomUUID().slice(0, 8)}.tmp`,
): Promise<void> {
  const file = await createPrivateFile(temporary);
  try {
    await commit(nodeDisk(), path, { temporary, file, write: () => write(file) });
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => {});
    throw error;
  }
}

async function commit(disk: Disk, path: string, { temporary, file, write }: Draft): Promise<void> {
  try {
    await write();
    await file.datasync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, path);
  await disk.syncDirectory(dirname(path));
}
