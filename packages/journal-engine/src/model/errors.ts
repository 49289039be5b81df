import { CodedError, type CodedErrorOptions, type ErrorCatalogue } from '@robustmq/stdx/coded-error';

export const JOURNAL_ERRORS = {
  INVALID_OPTION: { next: 'never', when: 'an option is out of its legal range' },
  DIRECTORY_FOREIGN: { next: 'never', when: 'the data directory belongs to another cluster or another node' },
  FORMAT_UNSUPPORTED: { next: 'never', when: 'the data directory was written in a format this version cannot read' },
  DISK_REPLACED: {
    next: 'never',
    when: 'the only copy of some records is on a disk that no data directory is: an empty or restored directory, or one that is not named',
  },
  DISK_MISSING: {
    next: 'never',
    when: 'the only copy of some records is on a disk that is not there, and a data directory cannot be used: not mounted, or broken',
  },
  DISK_UNREGISTERED: {
    next: 'never',
    when: 'the data directory holds segments but meta knows nothing of this disk: the meta data was lost or replaced',
  },
  DISK_GIVEN_UP: {
    next: 'never',
    when: 'the data directory is a disk that was given up for good: the cluster went on without it',
  },
  DISK_FULL: {
    next: 'later',
    when: 'a data directory has no room for what a start has to write; it says how much that is',
  },
  CORRUPT: { next: 'never', when: 'stored bytes differ from what was written; the range is named' },
  FENCED: { next: 'elsewhere', when: 'another writer has taken the shard over with a higher epoch' },
  UNAVAILABLE: { next: 'later', when: 'the metadata service cannot be reached' },
  FAILED: { next: 'unknown', when: 'a write or sync failed for good; nothing more is accepted until a restart' },
} as const satisfies ErrorCatalogue;

export type JournalErrorCode = keyof typeof JOURNAL_ERRORS;

/** An error of the journal engine. ShardStorage users see it as the cause of a StorageError. */
export class JournalError extends CodedError<JournalErrorCode> {
  constructor(code: JournalErrorCode, message: string, options?: CodedErrorOptions) {
    super({ code, kind: JOURNAL_ERRORS[code] }, message, options);
  }
}
