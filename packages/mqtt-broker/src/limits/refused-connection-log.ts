// Writes a log line and records an event for each client that a listener refuses before CONNECT.

import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { LimitViolationReporter } from './limit-violation-reporter.js';

/** A whole log message, or the reason why a client was refused, which its event has without an introduction. */
export type RefusalMessage = string | { readonly refusedBecause: string };

export interface RefusalLog {
  log(fields: { readonly address: string; readonly [field: string]: unknown }, message: RefusalMessage): void;
}

/** Returns the log message for a connection whose `step` did not complete within the connect timeout. */
export const connectTimedOut = (step: string): string =>
  `a client was closed: ${step} was not complete in time. For slow links, raise mqtt.limits.connect_timeout`;

export function refusalLog(log: RateLimitedLog, { events }: LimitViolationReporter): RefusalLog {
  return {
    log: (fields, message) => {
      const reason = typeof message === 'string' ? message : message.refusedBecause;
      log.log(fields, typeof message === 'string' ? message : `a client was refused: ${reason}`);
      events.add('refused', { address: fields.address, reason });
    },
  };
}
