// The flags of the disaster recovery commands.

import { CONFIG_FLAGS } from '../config-flags.js';

export interface RepairDirectoryFlags {
  readonly yes?: boolean | undefined;
  readonly json?: boolean | undefined;
}

export const REPAIR_DIRECTORY_FLAGS = {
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

export interface RecoverFlags {
  readonly lost?: string | undefined;
}

export const RECOVER_FLAGS = {
  ...CONFIG_FLAGS,
  lost: {
    type: 'string',
    describe:
      'the nodes to declare lost, such as 2,3; skips the prompt. By default, the command shows the plan and prompts for confirmation',
  },
} as const;

export interface RepairFlags {
  readonly confirm?: boolean | undefined;
}

export const REPAIR_FLAGS = {
  ...CONFIG_FLAGS,
  confirm: {
    type: 'boolean',
    describe: 'apply the changes; by default, the command only shows the plan',
  },
} as const;

export interface RestoreFlags {
  readonly from: string;
  readonly takeOver?: boolean | undefined;
}

const TAKE_OVER_FLAG = {
  type: 'boolean',
  describe:
    'replace a lost cluster: use its Redis, PostgreSQL or S3 storage and run its bridges. By default, the new cluster shares nothing with the original',
} as const;

export const RESTORE_FLAGS = {
  ...CONFIG_FLAGS,
  from: { type: 'string', demandOption: true, describe: 'the snapshot file written by etcdctl snapshot save' },
  'take-over': TAKE_OVER_FLAG,
} as const;

export interface RestoreClusterFlags extends RestoreFlags {
  readonly journal?: readonly string[] | undefined;
}

export const CLUSTER_RESTORE_FLAGS = {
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
