import { CodedError, type CodedErrorOptions, type ErrorKind } from '@robustmq/stdx/coded-error';

const BENCH_ERRORS = {
  UNAVAILABLE: { next: 'later', when: 'the broker cannot be reached, or refuses a connection or a subscription' },
  BROKER_GONE: { next: 'unknown', when: 'the broker closed connections during the run' },
  MESSAGES_LOST: { next: 'never', when: 'the run completed, but some expected messages did not arrive' },
} as const satisfies Readonly<Record<string, ErrorKind>>;

type BenchErrorCode = keyof typeof BENCH_ERRORS;

/** UNAVAILABLE exits with code 69, and the other errors with 1. */
export class BenchError extends CodedError<BenchErrorCode> {
  constructor(code: BenchErrorCode, message: string, options?: CodedErrorOptions) {
    super({ code, kind: BENCH_ERRORS[code] }, message, options);
  }
}
