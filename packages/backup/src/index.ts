export { formatBytes, formatResult, progressReporter } from './backups/backup-output.js';
export { type BackupRun, readBackupRun } from './backups/backup-run.js';
export { checkCommand, findBackups, formatRows, listCommand } from './backups/read-commands.js';
export { backupsToDelete, backupTarget, runBackup } from './backups/run-backup.js';
export { repairMeta } from './recovery/meta-repair.js';
export { restoreMeta } from './recovery/meta-restore.js';
export { recoverCluster } from './recovery/recover-command.js';
export { repairNode } from './recovery/repair-command.js';
export { type RestoreClusterFlags, restoreCluster } from './recovery/restore-command.js';
