import { CodedError, type CodedErrorOptions, type ErrorCatalogue, errorMessage } from '@robustmq/stdx/coded-error';
import { DESCRIPTOR_ADVICE } from '@robustmq/stdx/file-descriptor-limit';
import { shareClassIdentity } from '@robustmq/stdx/module-copies';
import { SyncFailure } from './disk/sync-failure.js';

export const WAL_ERRORS = {
  INVALID_ARGUMENT: { next: 'never', when: 'an option or an argument is outside its valid range' },
  PAYLOAD_TOO_LARGE: { next: 'never', when: 'one frame carries more than `payloadBytesMax`' },
  OVERLOADED: {
    next: 'later',
    when: 'more than `pendingBytesMax` bytes are waiting for the disk; retry when some have become durable',
  },
  DISK_FULL: {
    next: 'later',
    when: 'no disk space or file descriptor is available; the frame was discarded and its sequence is reused. Free some and retry',
  },
  CORRUPT: {
    next: 'never',
    when: 'a frame or the checkpoint that was durable can no longer be read; restore or repair',
  },
  FORMAT_VERSION: { next: 'never', when: 'the directory was written by another version of the format' },
  FAILED: {
    next: 'unknown',
    when: 'a write or sync failed; nothing is accepted until the log is reopened',
  },
  DIRECTORY_IN_USE: {
    next: 'never',
    when: 'another process has locked the directory; stop it or use another directory',
  },
  CLOSED: { next: 'never', when: 'the log was closed' },
} as const satisfies ErrorCatalogue;

export type WalErrorCode = keyof typeof WAL_ERRORS;

/** The error class of this package. */
export class WalError extends CodedError<WalErrorCode> {
  constructor(code: WalErrorCode, message: string, options?: CodedErrorOptions) {
    super({ code, kind: WAL_ERRORS[code] }, message, options);
  }
}
shareClassIdentity(WalError, 'WalError');

/** Returns whether a Disk error is due to a lack of space or quota. */
export function isDiskFull(error: unknown): boolean {
  const code = codeOf(error);
  return code === 'ENOSPC' || code === 'EDQUOT';
}

/** Returns whether a Disk error is a temporary shortage of space, quota or file descriptors. */
export function isForNow(error: unknown): boolean {
  // A failed sync is permanent whatever its cause, because a retry could succeed although data was lost.
  if (error instanceof SyncFailure) return false;
  const code = codeOf(error);
  return isDiskFull(error) || code === 'EMFILE' || code === 'ENFILE';
}

/** Describes a temporary shortage and its remedy. */
export function shortageOf(error: unknown): string {
  const help = isDiskFull(error) ? 'free some space' : DESCRIPTOR_ADVICE;
  return `${errorMessage(error)}: ${help}`;
}

function codeOf(error: unknown): unknown {
  return (error as { code?: unknown } | undefined)?.code; // any thrown value may have a code
}
