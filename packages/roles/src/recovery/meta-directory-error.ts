import type { MetaError } from '@robustmq/meta-raft';
import { RuntimeError } from '@robustmq/node-runtime';
import { CodedError } from '@robustmq/stdx/coded-error';

/** The codes of the Raft log and of LevelDB for files that another process has locked. */
const LOCKED: readonly unknown[] = ['DIRECTORY_IN_USE', 'LEVEL_LOCKED'];

/** Converts an error from opening a metadata directory into the corresponding data directory error. */
export function metaDirectoryError(error: unknown): unknown {
  if (!(error instanceof CodedError) || error instanceof RuntimeError) return error;
  const { code, message, cause } = error as MetaError; // callers pass metadata errors
  const isInUse = code === 'DIRECTORY_IN_USE' || (code === 'DIRECTORY_MISMATCH' && LOCKED.includes(Object(cause).code));
  if (isInUse) return new RuntimeError('DATA_PATH_IN_USE', message, { cause: error });
  return new RuntimeError(code === 'DAMAGED' ? 'DATA_PATH_CORRUPT' : 'DATA_PATH_MISMATCH', message, { cause: error });
}
