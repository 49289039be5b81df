import { MiB } from '@robustmq/stdx/byte-size';
import { isDiskFull } from '@robustmq/wal';
import { MetaError } from '../errors.js';

const TEXT = /no space left on device|disk quota exceeded|ENOSPC|EDQUOT/i;
/** On opening, LevelDB flushes up to 4 MiB of its log to a table and creates a new log. */
const OPENING_BYTES = 8 * MiB;

/** Returns whether the error indicates a full disk. LevelDB reports that only as text, wrapped in other errors. */
export function isNoSpace(error: unknown): boolean {
  if (typeof error !== 'object' || error === null) return false;
  // Any value may be thrown.
  const { message, cause } = error as { readonly message?: unknown; readonly cause?: unknown };
  return isDiskFull(error) || TEXT.test(String(message)) || isNoSpace(cause);
}

/**
 * Returns the error for starting on a full disk. It stresses that nothing is lost, so that the operator does not
 * replace the node.
 */
export function noSpaceToOpen(cause: unknown, where = ''): MetaError {
  const what = `The metadata state${where} cannot be opened: its disk is full`;
  return new MetaError(
    'NO_SPACE',
    `${what}. Free ${OPENING_BYTES / MiB} MiB there, then start again; nothing is lost`,
    {
      cause,
    },
  );
}
