export type { BackupTerminal } from './backups/backup-output.js';
export { type BackupCluster, createCommand } from './backups/create-command.js';
export { checkCommand, listCommand } from './backups/read-commands.js';
export { type RepairFlags, repairMeta } from './recovery/meta-repair.js';
export { type RestoreFlags, restoreMeta } from './recovery/meta-restore.js';
export { type RecoverFlags, recoverCluster } from './recovery/recover-command.js';
export { type RepairDirectoryFlags, repairNode } from './recovery/repair-command.js';
export { type RestoreClusterFlags, restoreCluster } from './recovery/restore-command.js';
