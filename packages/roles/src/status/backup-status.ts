// The metadata keys of backups. Values are JSON, and times are Unix milliseconds.
//
//   backup/running   {"host":"a","pid":17,"sinceMs":1766…}   the lock of the running backup, attached to its lease
//   backup/run       the progress or outcome of the latest backup (backup/src/backups/backup-run.ts)
//   backup/last      BackupStatus
//   backup/id        eight hexadecimal digits, not JSON (backup/src/backups/cluster-id.ts)

import type { MetaClient, RangeOptions } from '@robustmq/meta-raft/client';
import * as z from 'zod';

export const BACKUP_KEYS = {
  running: 'backup/running',
  run: 'backup/run',
  last: 'backup/last',
  clusterId: 'backup/id',
} as const;

const statusSchema = z.object({
  /** The latest run that has ended. It succeeded unless it has `error`. */
  attempt: z.object({ atMs: z.number(), error: z.string().optional() }),
  /** The latest successful run. */
  success: z
    .object({
      name: z.string(),
      location: z.string(),
      createdMs: z.number(),
      finishedMs: z.number(),
      bytes: z.number(),
      /** When this cluster was restored from the backup, if it was. */
      restoredMs: z.number().optional(),
    })
    .optional(),
});

export type BackupStatus = z.output<typeof statusSchema>;

export type BackupSuccess = NonNullable<BackupStatus['success']>;

/** Returns undefined if no backup has run, or the value is unreadable. Errors: MetaError. */
export async function readBackupStatus(meta: MetaClient, options?: RangeOptions): Promise<BackupStatus | undefined> {
  const [found] = (await meta.range({ key: BACKUP_KEYS.last }, options)).kvs;
  try {
    return found && statusSchema.parse(JSON.parse(found.value.toString()));
  } catch {
    return undefined;
  }
}

/** Errors: MetaError. */
export async function writeBackupStatus(meta: MetaClient, status: BackupStatus): Promise<void> {
  await meta.put(BACKUP_KEYS.last, Buffer.from(JSON.stringify(status)));
}
