import { MiB } from '@robustmq/stdx/byte-size';
import { DESCRIPTOR_ADVICE, isOutOfDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import { isDiskFull } from '@robustmq/wal';
import { MetaError } from '../errors.js';

const TEXT = /no space left on device|disk quota exceeded|ENOSPC|EDQUOT/i;
/** On opening, LevelDB flushes up to 4 MiB of its log to a table and creates a new log. */
const OPENING_BYTES = 8 * MiB;

/** Returns whether the error indicates a full disk. LevelDB reports that only as text, wrapped in other errors. */
function isNoSpace(error: unknown): boolean {
  if (typeof error !== 'object' || error === null) return false;
  // Any value may be thrown.
  const { message, cause } = error as { readonly message?: unknown; readonly cause?: unknown };
  return isDiskFull(error) || TEXT.test(String(message)) || isNoSpace(cause);
}

/** Returns whether the error is a lack of disk space or file descriptors, which may pass. */
export function isShortage(error: unknown): boolean {
  return isNoSpace(error) || isOutOfDescriptors(error);
}

/**
 * Returns the error for opening during a shortage. It stresses that nothing is lost, so that the operator does not
 * replace the node.
 */
export function shortageError(cause: unknown, where = ''): MetaError {
  if (isOutOfDescriptors(cause)) {
    const message = `The metadata state${where} cannot be read: too many open files. Nothing is lost; ${DESCRIPTOR_ADVICE}`;
    return new MetaError('NO_SPACE', message, { cause });
  }
  const what = `The metadata state${where} cannot be opened: its disk is full`;
  return new MetaError(
    'NO_SPACE',
    `${what}. Free ${OPENING_BYTES / MiB} MiB there, then start again; nothing is lost`,
    {
      cause,
    },
  );
}
