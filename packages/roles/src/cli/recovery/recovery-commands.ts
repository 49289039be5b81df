// Defines the disaster recovery commands.

import type { ExitCode } from '@robustmq/node-runtime';
import { type Command, command } from '../../cli-parser/program.js';
import type { ConfigFlags } from '../config-flags.js';
import {
  CLUSTER_RESTORE_FLAGS,
  RECOVER_FLAGS,
  REPAIR_DIRECTORY_FLAGS,
  REPAIR_FLAGS,
  RESTORE_FLAGS,
  type RecoverFlags,
  type RepairDirectoryFlags,
  type RepairFlags,
  type RestoreClusterFlags,
  type RestoreFlags,
} from './recovery-flags.js';

export const META_GROUP = { meta: 'care for the metadata of a stopped node' };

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
      about:
        'when damaged files keep a stopped node from starting: say what is damaged and what would be lost, and keep the rest',
      args: {},
      flags: REPAIR_DIRECTORY_FLAGS,
      examples: [
        { typed: 'repair --data-path /var/lib/robustmq', does: 'look, and ask' },
        { typed: 'repair --yes', does: 'do it without asking' },
      ],
      run: on.repair,
    }),
    command({
      typed: 'recover',
      about: 'when most nodes are lost for good: have this one go on without them, with everything it has',
      args: {},
      flags: RECOVER_FLAGS,
      examples: [{ typed: 'recover --config robust-server.toml', does: 'on a node that is left: look, and ask' }],
      run: on.recover,
    }),
    command({
      typed: 'restore',
      about:
        'when all nodes are lost: make this new node a cluster from a snapshot of the metadata, and from the journals that are left',
      args: {},
      flags: CLUSTER_RESTORE_FLAGS,
      examples: [
        { typed: 'restore --from snapshot.db --journal /mnt/old/journal', does: 'into an empty data directory' },
      ],
      run: on.restore,
    }),
    command({
      typed: 'meta repair',
      about: 'when a majority of the metadata nodes is lost for good: make this stopped survivor a cluster of its own',
      args: {},
      flags: REPAIR_FLAGS,
      examples: [{ typed: 'meta repair --config robust-server.toml', does: 'says what it would do' }],
      run: on.repairMeta,
    }),
    command({
      typed: 'meta restore',
      about:
        'when all metadata nodes are lost for good: make a snapshot a cluster of this node, in an empty data directory',
      args: {},
      flags: RESTORE_FLAGS,
      examples: [{ typed: 'meta restore --from snapshot.db', does: 'the metadata alone, without messages' }],
      run: on.restoreMeta,
    }),
  ];
}
