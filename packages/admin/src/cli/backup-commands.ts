// Defines the backup commands. Their code is loaded on demand.

import { type AdminCommand, localCommand, serverCommand } from './command-definition.js';
import { CONFIG_FLAGS, JSON_FLAG, YES_FLAG } from './config-flags.js';

const FROM_FLAG = {
  from: {
    type: 'string',
    describe: 'a backup directory or s3://BUCKET/PREFIX, or the manifest of one backup in it; default: backup.location',
  },
} as const;

export const backupCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'backups add',
    about: 'back up the messages, sessions, users and rules of a running cluster',
    flags: {
      ...YES_FLAG,
      to: {
        type: 'string',
        describe: 'a directory or s3://BUCKET/PREFIX, whose backups share unchanged files; default: backup.location',
      },
      keep: {
        type: 'number',
        describe: 'delete all but this many backups of this cluster; default without --to: backup.keep',
      },
    },
    examples: [
      { typed: 'backups add --to /backup', does: 'add a backup to the directory' },
      { typed: 'backups add --to /backup --keep 7', does: 'and retain the newest seven' },
      { typed: 'backups add --to s3://my-bucket/robustmq', does: 'use a bucket, with the settings in [backup.s3]' },
      { typed: 'backups add --url https://node1:8080', does: 'let that node write to its backup.location' },
    ],
    run: async (flags, context) => (await import('./backup-handlers.js')).createBackup(flags, context),
  }),
  serverCommand({
    typed: 'backups list',
    about: 'list the backups in a directory or bucket, newest first',
    flags: FROM_FLAG,
    examples: [{ typed: 'backups list --from /backup', does: 'show what each backup contains' }],
    run: async (flags, context) => (await import('./backup-handlers.js')).showBackups(flags, context),
  }),
  localCommand({
    typed: 'backups check',
    about: 'read a backup completely, and verify it',
    flags: {
      ...CONFIG_FLAGS,
      ...FROM_FLAG,
      ...JSON_FLAG,
      restore: {
        type: 'boolean',
        describe: 'also restore it into a temporary directory (TMPDIR), and count the restored sessions and messages',
      },
    },
    examples: [{ typed: 'backups check --from /backup', does: 'verify the newest backup' }],
    run: async (flags, context) => (await import('@robustmq/backup')).checkCommand(context.load(), flags, context),
  }),
];
