// Rebuilds damaged files at startup if no data is lost by doing so. A repair that loses data requires an operator to
// run `repair`.

import { type LoadedConfig, NotDamaged, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nodeDisk } from '@robustmq/wal';
import { suggestedOfflineCommand } from '../terminal/format-shell-command.js';
import { type DirectoryDamage, repairDirectory } from './repair-directory.js';

/** Error codes that indicate corrupt data. */
const DAMAGE: ReadonlySet<unknown> = new Set(['CORRUPT', 'DAMAGED', 'DATA_PATH_CORRUPT']);
/** Error codes that may result either from a corrupt identity file or from wrong settings. */
const POSSIBLE_DAMAGE: ReadonlySet<unknown> = new Set([
  'DATA_PATH_MISMATCH',
  'DIRECTORY_MISMATCH',
  'DIRECTORY_FOREIGN',
  'DISK_REPLACED',
  'DISK_MISSING',
]);
const CAUSES_MAX = 8;

export interface FailedStart {
  readonly loaded: LoadedConfig;
  readonly app: { readonly name: string };
  readonly log: Logger;
}

/**
 * Handles a startup error. Resolves if damaged files were repaired without data loss, so that the node can start again.
 * Otherwise throws. If files are damaged, the error suggests the `repair` command.
 */
export async function repairWithoutLoss(error: unknown, { loaded, app, log }: FailedStart): Promise<void> {
  const { config } = loaded;
  if (error instanceof NotDamaged) throw error;
  const codes = codesOf(error);
  const isDamage = codes.some((code) => DAMAGE.has(code));
  if (!isDamage && !codes.some((code) => POSSIBLE_DAMAGE.has(code))) throw error;
  const disk = nodeDisk();
  const damage = await repairDirectory(config, disk, 'inspect').catch(() => undefined); // `repair` reports the reason
  if (!isDamage && !damage?.needsRepair) throw error;
  if (!damage || !isLossless(damage)) {
    const replacement = config.join
      ? `To refill this node from the others, move ${config.data_path} aside and start it again. `
      : '';
    const advice = `${replacement}To inspect the damage and repair the node: ${suggestedOfflineCommand({ app, loaded }, 'repair')}`;
    throw new RuntimeError('DATA_PATH_CORRUPT', `${errorMessage(error).replace(/\.$/, '')}. ${advice}`, {
      cause: error,
    });
  }
  await repairDirectory(config, disk, 'repair');
  for (const { path, why } of damage.files) log.warn({ path }, `a damaged file was rebuilt without data loss: ${why}`);
}

function isLossless(damage: DirectoryDamage): boolean {
  const { needsRepair, refusal, lostMessages, lostChanges, mayLackChanges, refilled } = damage;
  if (refusal !== undefined || mayLackChanges) return false;
  return needsRepair && lostMessages.length === 0 && lostChanges === 0 && refilled.length === 0;
}

/** Returns the codes of an error and of its chain of causes. */
function codesOf(error: unknown): unknown[] {
  const codes: unknown[] = [];
  for (let at = error, i = 0; at instanceof Error && i < CAUSES_MAX; at = at.cause, i++)
    if ('code' in at) codes.push(at.code);
  return codes;
}
