import type { Disk } from '@robustmq/wal';

export interface DirectoryBytes {
  readonly all: number;
  /** The total size of the `.log` files. */
  readonly logs: number;
}

/** Resolves with the total size of a directory's files. A concurrently deleted file counts as 0. */
export async function directoryBytes(disk: Disk, directory: string): Promise<DirectoryBytes> {
  let all = 0;
  let logs = 0;
  for (const name of await disk.list(directory)) {
    const bytes = await fileBytes(disk, `${directory}/${name}`).catch(() => 0);
    all += bytes;
    if (name.endsWith('.log')) logs += bytes;
  }
  return { all, logs };
}

async function fileBytes(disk: Disk, path: string): Promise<number> {
  const file = await disk.open(path, 'read');
  try {
    return await file.size();
  } finally {
    await file.close();
  }
}
