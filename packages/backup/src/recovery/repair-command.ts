// `repair`: repairs a damaged data directory that prevents a node from starting.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import {
  type DirectoryDamage,
  interrupted,
  metaDirectoryError,
  NOTHING_CHANGED,
  prompt,
  repairDirectory,
} from '@robustmq/roles';
import { nodeDisk } from '@robustmq/wal';
import type { OfflineTerminal } from '../backups/offline-terminal.js';
import { describeDamage, repairPrompt } from './damage-messages.js';

export interface RepairDirectoryFlags {
  readonly yes?: boolean | undefined;
  readonly json?: boolean | undefined;
}

/** The exit code is 0 if the node can start afterwards. See docs/disks.md. */
export async function repairNode(
  { config }: LoadedConfig,
  { yes = false, json: asJson }: RepairDirectoryFlags,
  terminal: OfflineTerminal,
): Promise<ExitCode> {
  const { print, result, stop, auditOffline } = terminal;
  const disk = nodeDisk();
  try {
    const damage = await repairDirectory(config, disk, 'inspect');
    const canRepair = damage.needsRepair && damage.refusal === undefined;
    if (!asJson) for (const line of describeDamage(damage)) print(line);
    const isRepaired = canRepair && (yes || (!asJson && (await isConfirmed(damage, terminal))));
    if (stop.aborted) throw interrupted(NOTHING_CHANGED);
    if (isRepaired) await repairDirectory(config, disk, 'repair');
    if (isRepaired) await auditOffline(config, `repaired the data directory of node ${config.node_id}`);
    const outcome = isRepaired
      ? 'repaired; the damaged files are backed up in before-repair-…. Start this node'
      : 'nothing was changed; to repair, add --yes';
    result({ ...damage, isRepaired }, canRepair ? outcome : []);
    return isRepaired || !damage.needsRepair ? EXIT_CODES.ok : EXIT_CODES.runtime;
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

async function isConfirmed(damage: DirectoryDamage, { input, prompts, stop }: OfflineTerminal): Promise<boolean> {
  return input.isTTY === true && (await prompt(repairPrompt(damage), input, stop, prompts)).trim() === 'yes';
}
