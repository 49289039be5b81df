// Writes a log line and records an event for each client that a listener refuses before CONNECT.

import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { LimitViolationReporter } from './limit-violation-reporter.js';

export interface RefusalLog {
  log(fields: { readonly address: string; readonly [field: string]: unknown }, message: string): void;
}

/** Returns the log message for a connection whose `step` did not complete within the connect timeout. */
export const connectTimedOut = (step: string): string =>
  `a client was closed: ${step} was not complete in time. For slow links, raise mqtt.limits.connect_timeout`;

const PREFIX = 'a client was refused: ';

export function refusalLog(log: RateLimitedLog, { events }: LimitViolationReporter): RefusalLog {
  return {
    log: (fields, message) => {
      log.log(fields, message);
      const reason = message.startsWith(PREFIX) ? message.slice(PREFIX.length) : message;
      events.add('refused', { address: fields.address, reason });
    },
  };
}
