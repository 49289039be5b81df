import { CodedError, type CodedErrorOptions, type ErrorCatalogue } from '@robustmq/stdx/coded-error';

export const STORAGE_ERRORS = {
  SHARD_NOT_FOUND: { next: 'never', when: 'no shard of that name exists; create it first' },
  SHARD_EXISTS: { next: 'never', when: 'a shard of that name exists with another configuration' },
  INVALID_ARGUMENT: { next: 'never', when: 'a name, offset, record or option is out of its legal range' },
  OFFSET_OUT_OF_RANGE: { next: 'never', when: 'the offset lies before the log start or beyond its end' },
  RECORD_TOO_LARGE: { next: 'never', when: 'a record or batch is larger than the configured limit' },
  PRODUCER_FENCED: { next: 'never', when: 'a producer of the same id with a higher epoch has appeared' },
  CLAIM_FENCED: {
    next: 'never',
    when: 'another process has claimed the storage with a higher epoch, or the storage has lost records that it had confirmed; this one must stop',
  },
  GENERATION_FENCED: {
    next: 'never',
    when: 'a member of the consumer group with a higher generation has appeared; this one must stop',
  },
  END_MOVED: {
    next: 'never',
    when: 'something was appended since the end that the append depends on; nothing was done: look at it, then decide anew',
  },
  SEQUENCE_GAP: { next: 'never', when: 'a producer skipped a sequence number, or repeats one too old to be known' },
  NOT_SUPPORTED: { next: 'never', when: 'this driver does not claim the capability' },
  OVERLOADED: { next: 'later', when: 'a byte or request budget is used up; retry after a pause' },
  DISK_FULL: { next: 'later', when: 'no space is left for new records; reads go on' },
  UNAVAILABLE: { next: 'later', when: 'the engine cannot be reached or has not enough replicas' },
  UNKNOWN_OUTCOME: {
    next: 'unknown',
    when: 'the engine or the node that keeps the records went away while an append was under way; it may have been done or not',
  },
  NOT_LEADER: { next: 'elsewhere', when: 'another node writes this shard' },
  NOT_YET: { next: 'later', when: 'a replica that lags does not have the offset yet; it is no end of the shard' },
  REFUSED: {
    next: 'never',
    when: 'the node that keeps the records turns this one away: another cluster, another protocol version, or another grpc.secret',
  },
  ENGINE_UNFIT: {
    next: 'never',
    when: 'the external engine is set up so that it would lose records or cannot fence writers; its settings must change',
  },
  CLIENT_MISSING: { next: 'never', when: 'the client package of the external engine is not installed' },
  FAILED: { next: 'unknown', when: 'storage failed for good (a sync error, a corrupt file); nothing more is accepted' },
  CLOSED: { next: 'never', when: 'the storage was closed' },
} as const satisfies ErrorCatalogue;

export type StorageErrorCode = keyof typeof STORAGE_ERRORS;

/** The only error class that drivers throw. */
export class StorageError extends CodedError<StorageErrorCode> {
  /**
   * For a read that FAILED because records are permanently lost, the offset at which reading can resume. Otherwise
   * undefined.
   */
  readonly goOnAt: number | undefined;

  constructor(
    code: StorageErrorCode,
    message: string,
    { goOnAt, ...options }: CodedErrorOptions & { readonly goOnAt?: number | undefined } = {},
  ) {
    super({ code, kind: STORAGE_ERRORS[code] }, message, options);
    this.goOnAt = goOnAt;
  }
}

/** Creates the error for an invalid option or argument. `problem` names it and its valid values. */
export function invalidArgument(problem: string): StorageError {
  return new StorageError('INVALID_ARGUMENT', problem);
}

export function shardNotFound(shard: string): StorageError {
  return new StorageError('SHARD_NOT_FOUND', `no shard ${shard}: create it first`);
}
