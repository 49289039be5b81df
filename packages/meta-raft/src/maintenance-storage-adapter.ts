import type { Disk } from '@robustmq/wal';
import type { StorageAccess } from './service/maintenance-storage-interface.js';
import { directoryBytes } from './storage/directory-size.js';
import type { SpaceGuard } from './storage/disk-space-guard.js';
import type { MetaStateMachine } from './storage/persistent-state-machine.js';

export interface NodeStorageDeps {
  readonly disk: Disk;
  readonly directory: string;
  readonly machine: MetaStateMachine;
  readonly guard: SpaceGuard;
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
