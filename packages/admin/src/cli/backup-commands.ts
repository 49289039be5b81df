// Defines the backup commands. Their code is in ../backup, and is loaded on demand.

import type { BackupCluster, BackupTerminal } from '@robustmq/backup';
import type { Config, LoadedConfig } from '@robustmq/node-runtime';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { changeMetadata } from './change-metadata.js';
import { CONFIG_FLAGS, type ConfigFlags } from './config-flags.js';

export const BACKUP_GROUP = { backup: 'create, list and verify backups' };

export interface BackupCommandDeps {
  readonly version: string;
  readonly load: (flags: ConfigFlags) => LoadedConfig;
  readonly running: (flags: ConfigFlags) => Promise<Config>;
  readonly terminal: BackupTerminal;
}

const FROM_FLAG = {
  from: {
    type: 'string',
    demandOption: true,
    describe: 'a backup directory or s3://BUCKET/PREFIX, or the manifest of one backup in it',
  },
} as const;

export function backupCommands({ version, load, running, terminal }: BackupCommandDeps): Command<Promise<undefined>>[] {
  const clusterOf = (flags: ConfigFlags): BackupCluster => ({
    version,
    loaded: load(flags),
    connect: async (work) => {
      const config = await running(flags);
      return changeMetadata(config, String, (meta) => work(meta, config));
    },
  });
  return [
    command({
      typed: 'backup create',
      about: 'back up the messages, sessions, users and rules of a running cluster',
      args: {},
      flags: {
        ...CONFIG_FLAGS,
        to: {
          type: 'string',
          demandOption: true,
          describe: 'a directory or s3://BUCKET/PREFIX; its backups share unchanged files',
        },
        keep: { type: 'number', describe: 'delete all but this many backups of this cluster' },
      },
      examples: [
        { typed: 'backup create --to /backup', does: 'add a backup to the directory' },
        { typed: 'backup create --to /backup --keep 7', does: 'and retain the newest seven' },
        { typed: 'backup create --to s3://my-bucket/robustmq', does: 'use a bucket, with the settings in [backup.s3]' },
      ],
      run: async (flags) => (await import('@robustmq/backup')).createCommand(clusterOf(flags), flags, terminal),
    }),
    command({
      typed: 'backup list',
      about: 'list the backups in a directory or bucket, newest first',
      args: {},
      flags: { ...CONFIG_FLAGS, ...FROM_FLAG, json: { type: 'boolean', describe: 'print JSON' } },
      examples: [{ typed: 'backup list --from /backup', does: 'show what each backup contains' }],
      run: async (flags) => (await import('@robustmq/backup')).listCommand(load(flags), flags, terminal),
    }),
    command({
      typed: 'backup check',
      about: 'read a backup completely, and verify it',
      args: {},
      flags: {
        ...CONFIG_FLAGS,
        ...FROM_FLAG,
        restore: {
          type: 'boolean',
          describe: 'also restore it into a temporary directory (TMPDIR), and count the restored sessions and messages',
        },
      },
      examples: [{ typed: 'backup check --from /backup', does: 'verify the newest backup' }],
      run: async (flags) => (await import('@robustmq/backup')).checkCommand(load(flags), flags, terminal),
    }),
  ];
}
