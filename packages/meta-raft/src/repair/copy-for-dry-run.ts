// Copies a node's metadata for a dry run. The node may still be running, because a node without a quorum writes almost
// nothing. If a write does make the copy inconsistent, opening the copy fails, and the caller copies again.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { copyFiles, type Disk } from '@robustmq/wal';
import { checkAllOptions } from '../client/option-types.js';
import { GROUP_IDS, isGroupName } from '../driver/group-id.js';
import { IDENTITY_FILE } from '../driver/node-identity-codec.js';
import { MetaError } from '../errors.js';
import { logDirectoryIn, stateDirectoryIn } from '../storage/directory-layout.js';
import { stateCopyPath } from '../storage/state-backup.js';
import { resolveRepairDeps } from './repair-options.js';

/**
 * Copies the metadata to the new directory `to`, which the caller must remove. Rejects with DIRECTORY_MISMATCH if
 * `from` has no metadata, or with INVALID_ARGUMENT or FAILED.
 */
export async function copyMetadata(
  options: { readonly from: string; readonly to: string },
  deps: { readonly disk?: Disk } = {},
): Promise<void> {
  const { from, to } = checkAllOptions('copyMetadata()', options, { required: ['from', 'to'] });
  const { disk } = resolveRepairDeps(deps);
  if (!(await disk.exists(`${from}/${IDENTITY_FILE}`)))
    throw new MetaError('DIRECTORY_MISMATCH', `${from} is not a metadata directory: it has no ${IDENTITY_FILE}.`);
  try {
    await copyFiles(disk, { from, to, only: [IDENTITY_FILE] });
    await copyFiles(disk, { from: logDirectoryIn(from), to: logDirectoryIn(to) });
    for (const group of Object.keys(GROUP_IDS).filter(isGroupName)) {
      const state = stateDirectoryIn(from, group);
      if (await disk.exists(state)) await copyFiles(disk, { from: state, to: stateDirectoryIn(to, group) });
      const copy = stateCopyPath('', group).slice(1);
      if (await disk.exists(`${from}/${copy}`)) await copyFiles(disk, { from, to, only: [copy] });
    }
  } catch (error) {
    throw new MetaError('FAILED', `The metadata could not be copied to ${to}: ${errorMessage(error)}.`, {
      cause: error,
    });
  }
}
