// `repair`: repairs a damaged data directory that prevents a node from starting.

import { createInterface } from 'node:readline/promises';
import type { Readable } from 'node:stream';
import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import { nodeDisk } from '@robustmq/wal';
import { describeDamage, repairPrompt } from '../../recovery/damage-messages.js';
import { metaDirectoryError } from '../../recovery/meta-directory-error.js';
import { type DirectoryDamage, repairDirectory } from '../../recovery/repair-directory.js';
import type { RepairDirectoryFlags } from './recovery-flags.js';

export interface RepairTerminal {
  readonly print: (line: string) => unknown;
  readonly input: Readable & { readonly isTTY?: boolean };
  /** Whether the output goes to a terminal. */
  readonly isRead: boolean;
}

/** The exit code is 0 if the node can start afterwards. See docs/disks.md. */
export async function repairNode(
  { config }: LoadedConfig,
  { yes = false, json }: RepairDirectoryFlags,
  { print, input, isRead }: RepairTerminal,
): Promise<ExitCode> {
  const disk = nodeDisk();
  const asJson = json ?? !isRead;
  try {
    const damage = await repairDirectory(config, disk, 'look');
    const canRepair = damage.needsRepair && damage.refusal === undefined;
    if (!asJson) for (const line of describeDamage(damage)) print(line);
    const isRepaired = canRepair && (yes || (!asJson && (await isConfirmed(damage, input))));
    if (isRepaired) await repairDirectory(config, disk, 'repair');
    if (asJson) print(JSON.stringify({ ...damage, isRepaired }, null, 2));
    else if (isRepaired) print('repaired; the damaged files are backed up in before-repair-…. Start this node');
    else if (canRepair) print('nothing was changed; to repair, add --yes');
    return isRepaired || !damage.needsRepair ? EXIT_CODES.ok : EXIT_CODES.runtime;
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

async function isConfirmed(damage: DirectoryDamage, input: RepairTerminal['input']): Promise<boolean> {
  if (input.isTTY !== true) return false;
  const lines = createInterface({ input, output: process.stderr });
  try {
    return (await lines.question(repairPrompt(damage))).trim() === 'yes';
  } finally {
    lines.close();
  }
}
