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
    describe: 'do it without asking. Without this flag it looks, says what is damaged and what would be lost, and asks',
  },
  json: { type: 'boolean', describe: 'as JSON, which is the default where no terminal is; --no-json for words' },
} as const;

export interface RecoverFlags {
  readonly lost?: string | undefined;
}

export const RECOVER_FLAGS = {
  ...CONFIG_FLAGS,
  lost: {
    type: 'string',
    describe:
      'the nodes to give up, as in 2,3: do it without asking. Without this flag it looks, says what it would do, and asks',
  },
} as const;

export interface RepairFlags {
  readonly confirm?: boolean | undefined;
}

export const REPAIR_FLAGS = {
  ...CONFIG_FLAGS,
  confirm: {
    type: 'boolean',
    describe: 'do it; without this flag it only says what it would do, and changes nothing',
  },
} as const;

export interface RestoreFlags {
  readonly from: string;
}

export const RESTORE_FLAGS = {
  ...CONFIG_FLAGS,
  from: { type: 'string', demandOption: true, describe: 'the file that etcdctl snapshot save has written' },
} as const;

export interface RestoreClusterFlags {
  readonly from: string;
  readonly journal?: readonly string[] | undefined;
}

export const CLUSTER_RESTORE_FLAGS = {
  ...RESTORE_FLAGS,
  journal: {
    type: 'string',
    array: true,
    nargs: 1,
    describe:
      'a journal directory that is left of an old node, or a copy of one; may be given several times. It is only read',
  },
} as const;
