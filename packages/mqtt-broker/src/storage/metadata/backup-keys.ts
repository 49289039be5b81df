/** The key that a running backup holds. */
export const BACKUP_LOCK = 'backup/running';

/** The key that each backup writes when it ends. */
export const LAST_BACKUP = 'backup/last';
