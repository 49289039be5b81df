// The backup core, for simulations.
export type { BackupStore } from '../backups/backup-store.js';
export { openBackup } from '../backups/catalog.js';
export { checkBackup } from '../backups/check-backup.js';
export { createBackup } from '../backups/create-backup.js';
export { readShard } from '../backups/record-file.js';
export { restoreRetentionState } from '../backups/restore-retention-state.js';
export { separateCluster } from '../backups/separate-cluster.js';
