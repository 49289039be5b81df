// Defines the disaster recovery commands.

import type {
  RecoverFlags,
  RepairDirectoryFlags,
  RepairFlags,
  RestoreClusterFlags,
  RestoreFlags,
} from '@robustmq/backup';
import type { ExitCode } from '@robustmq/node-runtime';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { CONFIG_FLAGS, type ConfigFlags } from './config-flags.js';

export const META_GROUP = { meta: 'repair or restore the metadata of a stopped node' };

const REPAIR_DIRECTORY_FLAGS = {
  ...CONFIG_FLAGS,
  yes: {
    type: 'boolean',
    describe:
      'repair without prompting. By default, the command reports the damage and any data loss, and prompts for confirmation',
  },
  json: {
    type: 'boolean',
    describe: 'print JSON (the default if the output is not a terminal); --no-json prints text',
  },
} as const;

const RECOVER_FLAGS = {
  ...CONFIG_FLAGS,
  lost: {
    type: 'string',
    describe:
      'the nodes to declare lost, such as 2,3; skips the prompt. By default, the command shows the plan and prompts for confirmation',
  },
} as const;

const REPAIR_FLAGS = {
  ...CONFIG_FLAGS,
  confirm: {
    type: 'boolean',
    describe: 'apply the changes; by default, the command only shows the plan',
  },
} as const;

const TAKE_OVER_FLAG = {
  type: 'boolean',
  describe:
    'replace a lost cluster: use its Redis, PostgreSQL or S3 storage and run its bridges. By default, the new cluster shares nothing with the original',
} as const;

const RESTORE_FLAGS = {
  ...CONFIG_FLAGS,
  from: { type: 'string', demandOption: true, describe: 'the snapshot file written by etcdctl snapshot save' },
  'take-over': TAKE_OVER_FLAG,
} as const;

const CLUSTER_RESTORE_FLAGS = {
  ...CONFIG_FLAGS,
  from: {
    type: 'string',
    demandOption: true,
    describe:
      'a backup directory or s3://BUCKET/PREFIX, the manifest of one backup in it, or a file from etcdctl snapshot save',
  },
  journal: {
    type: 'string',
    array: true,
    nargs: 1,
    describe: 'a journal directory of an old node, or a copy of it; can be repeated. It is not modified',
  },
  'take-over': TAKE_OVER_FLAG,
} as const;

export interface RecoveryHandlers {
  readonly repair: (flags: ConfigFlags & RepairDirectoryFlags) => Promise<ExitCode>;
  readonly recover: (flags: ConfigFlags & RecoverFlags) => Promise<ExitCode>;
  readonly restore: (flags: ConfigFlags & RestoreClusterFlags) => Promise<ExitCode>;
  readonly repairMeta: (flags: ConfigFlags & RepairFlags) => Promise<ExitCode>;
  readonly restoreMeta: (flags: ConfigFlags & RestoreFlags) => Promise<ExitCode>;
}

export function recoveryCommands(on: RecoveryHandlers): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'repair',
      about: 'repair a node that cannot start because of damaged files; reports the damage and any data loss first',
      args: {},
      flags: REPAIR_DIRECTORY_FLAGS,
      examples: [
        { typed: 'repair --data-path /var/lib/robustmq', does: 'report the damage and prompt for confirmation' },
        { typed: 'repair --yes', does: 'repair without prompting' },
      ],
      run: on.repair,
    }),
    command({
      typed: 'recover',
      about: 'recover from permanent loss of quorum: continue with this node and its data, without the lost nodes',
      args: {},
      flags: RECOVER_FLAGS,
      examples: [
        {
          typed: 'recover --config robust-server.toml',
          does: 'run on a surviving node; shows the plan and prompts for confirmation',
        },
      ],
      run: on.recover,
    }),
    command({
      typed: 'restore',
      about: 'create a cluster on this new node from a backup, or from a metadata snapshot and the surviving journals',
      args: {},
      flags: CLUSTER_RESTORE_FLAGS,
      examples: [
        { typed: 'restore --from /backup', does: 'the newest backup, into an empty data directory' },
        { typed: 'restore --from /backup --take-over', does: 'and inherit the external storage and bridges' },
        { typed: 'restore --from snapshot.db --journal /mnt/old/journal', does: 'into an empty data directory' },
      ],
      run: on.restore,
    }),
    command({
      typed: 'meta repair',
      about: 'recover from permanent loss of the metadata quorum: make this stopped node a single-node cluster',
      args: {},
      flags: REPAIR_FLAGS,
      examples: [{ typed: 'meta repair --config robust-server.toml', does: 'show the plan without applying it' }],
      run: on.repairMeta,
    }),
    command({
      typed: 'meta restore',
      about: 'restore a metadata snapshot into an empty data directory, as a single-node cluster',
      args: {},
      flags: RESTORE_FLAGS,
      examples: [{ typed: 'meta restore --from snapshot.db', does: 'restore only the metadata, without messages' }],
      run: on.restoreMeta,
    }),
  ];
}
