import { ArgumentChecks } from '@robustmq/stdx/argument-checks';
import { CodedError, type CodedErrorOptions, type ErrorCatalogue } from '@robustmq/stdx/coded-error';
import { shareClassIdentity } from '@robustmq/stdx/module-copies';

export const JOURNAL_ERRORS = {
  INVALID_ARGUMENT: { next: 'never', when: 'an argument is missing or has the wrong type; the message names it' },
  CLOSED: { next: 'never', when: 'the journal was closed' },
  INVALID_OPTION: { next: 'never', when: 'an option is outside its valid range' },
  DIRECTORY_FOREIGN: { next: 'never', when: 'the data directory belongs to another cluster or another node' },
  FORMAT_UNSUPPORTED: { next: 'never', when: 'the data directory was written in a format this version cannot read' },
  DISK_REPLACED: {
    next: 'never',
    when: 'the only replica of some records is on a disk that is not among the data directories: a directory was emptied, restored or removed from the configuration',
  },
  DISK_MISSING: {
    next: 'never',
    when: 'the only replica of some records is on a missing disk, and a data directory is unusable (not mounted, or broken)',
  },
  DISK_UNREGISTERED: {
    next: 'never',
    when: 'the data directory holds segments, but the disk is not registered: the metadata was lost or replaced',
  },
  DISK_GIVEN_UP: {
    next: 'never',
    when: 'the data directory is a disk that was declared lost, and the cluster has continued without it',
  },
  DISK_FULL: {
    next: 'later',
    when: 'a data directory lacks the space that startup needs; the message gives the amount',
  },
  CORRUPT: { next: 'never', when: 'stored data is corrupt; the message gives the range' },
  FENCED: { next: 'elsewhere', when: 'another writer has taken the shard over with a higher epoch' },
  UNAVAILABLE: { next: 'later', when: 'the metadata service cannot be reached' },
  FAILED: { next: 'unknown', when: 'a write or sync failed permanently; nothing is accepted until a restart' },
} as const satisfies ErrorCatalogue;

export type JournalErrorCode = keyof typeof JOURNAL_ERRORS;

/** An error of the journal engine. ShardStorage users see it as the cause of a StorageError. */
export class JournalError extends CodedError<JournalErrorCode> {
  constructor(code: JournalErrorCode, message: string, options?: CodedErrorOptions) {
    super({ code, kind: JOURNAL_ERRORS[code] }, message, options);
  }
}
shareClassIdentity(JournalError, 'JournalError');

export const check: ArgumentChecks = new ArgumentChecks((problem) => new JournalError('INVALID_ARGUMENT', problem));

export function checkMeta(meta: unknown): void {
  check.object('meta', meta, ['range']);
}
