// `repair`: repairs a damaged data directory that prevents a node from starting.

import type { Readable } from 'node:stream';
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
import { describeDamage, repairPrompt } from './damage-messages.js';

export interface RepairDirectoryFlags {
  readonly yes?: boolean | undefined;
  readonly json?: boolean | undefined;
}

export interface RepairTerminal {
  readonly print: (line: string) => unknown;
  readonly input: Readable & { readonly isTTY?: boolean };
  /** Whether the output goes to a terminal. */
  readonly isRead: boolean;
  /** Cancels the command, unless the repair has begun. */
  readonly stop: AbortSignal;
}

/** The exit code is 0 if the node can start afterwards. See docs/disks.md. */
export async function repairNode(
  { config }: LoadedConfig,
  { yes = false, json }: RepairDirectoryFlags,
  terminal: RepairTerminal,
): Promise<ExitCode> {
  const { print, isRead, stop } = terminal;
  const disk = nodeDisk();
  const asJson = json ?? !isRead;
  try {
    const damage = await repairDirectory(config, disk, 'look');
    const canRepair = damage.needsRepair && damage.refusal === undefined;
    if (!asJson) for (const line of describeDamage(damage)) print(line);
    const isRepaired = canRepair && (yes || (!asJson && (await isConfirmed(damage, terminal))));
    if (stop.aborted) throw interrupted(NOTHING_CHANGED);
    if (isRepaired) await repairDirectory(config, disk, 'repair');
    if (asJson) print(JSON.stringify({ ...damage, isRepaired }, null, 2));
    else if (isRepaired) print('repaired; the damaged files are backed up in before-repair-…. Start this node');
    else if (canRepair) print('nothing was changed; to repair, add --yes');
    return isRepaired || !damage.needsRepair ? EXIT_CODES.ok : EXIT_CODES.runtime;
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

async function isConfirmed(damage: DirectoryDamage, { input, stop }: RepairTerminal): Promise<boolean> {
  return input.isTTY === true && (await prompt(repairPrompt(damage), input, stop)).trim() === 'yes';
}
