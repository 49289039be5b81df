import type { Disk } from '@robustmq/wal';
import type { StorageAccess } from './service/maintenance-storage-interface.js';
import type { DiskSpaceGuard } from './storage/disk-space-guard.js';
import type { MetaStateMachine } from './storage/persistent-state-machine.js';

export interface NodeStorageDeps {
  readonly disk: Disk;
  readonly directory: string;
  readonly machine: MetaStateMachine;
  readonly guard: DiskSpaceGuard;
}

/** Returns the storage operations that the Maintenance service needs. */
export function nodeStorage({ disk, directory, machine, guard }: NodeStorageDeps): StorageAccess {
  return {
    snapshot: () => machine.snapshot(),
    sizes: async () => {
      const { all, logs } = await directoryBytes(disk, directory);
      // Count LevelDB's log as in use: its data is live, or will be dropped at the next flush.
      return { bytes: all, bytesInUse: Math.min(all, logs + (await machine.tableBytes())) };
    },
    compact: () => machine.compactTables(),
    checkSpace: () => guard.check(),
  };
}

interface DirectoryBytes {
  readonly all: number;
  /** The total size of the `.log` files. */
  readonly logs: number;
}

/** Resolves with the total size of a directory's files. A concurrently deleted file counts as 0. */
async function directoryBytes(disk: Disk, directory: string): Promise<DirectoryBytes> {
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
