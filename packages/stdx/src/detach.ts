import { CodedError } from './coded-error.js';
import type { Logger } from './logger.js';

/**
 * Lets work run without awaiting it. Use it only for work that is optional, or that is repeated anyway: work that must
 * succeed needs a retry. A transient failure is logged with `message`. Any other error is a bug or a permanent
 * failure, and remains an unhandled rejection.
 */
export function detach(work: Promise<unknown> | undefined, logger: Logger, message: string): void {
  work?.catch((err: unknown) => {
    if (err instanceof CodedError && err.next !== 'never') logger.warn({ err }, message);
    else void Promise.reject(err);
  });
}
