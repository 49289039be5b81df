// Keeps clients from taking the file descriptors that storage needs.

import type { Logger } from '@robustmq/stdx/logger';
import { CONNECTION_OPTIONS } from './option-tables.js';

/** For storage, peers, refused clients and the application. The maximum is what the server reserves. */
const RESERVE = { share: 1 / 4, min: 160, max: 896 };

/** Lowers the default connection limit to fit `fileLimit`. A `given` limit is kept, with a warning if it is too high. */
export function connectionsWithin(fileLimit: number, given: number | undefined, logger: Pick<Logger, 'warn'>): number {
  const reserve = Math.min(Math.max(Math.ceil(fileLimit * RESERVE.share), RESERVE.min), RESERVE.max);
  const possible = Math.max(fileLimit - reserve, Math.ceil(fileLimit / 8));
  if (given !== undefined && given > possible)
    logger.warn(
      `limits.connectionsMax is ${given}, but with a limit of ${fileLimit} open files, more than ${possible} clients can interrupt storage: ` +
        `lower the option, or raise the limit (ulimit -n ${given + RESERVE.max})`,
    );
  return given ?? Math.min(CONNECTION_OPTIONS.connectionsMax.standard, possible);
}
