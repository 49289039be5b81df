// Log rate limits for background work that is retried until it succeeds.

import type { RateLimitedLogOptions } from '@robustmq/stdx/rate-limited-log';

/** A persistent error is logged when it first occurs, and then as a count every ten minutes. */
export const RETRY_LOG_LIMITS = {
  level: 'warn',
  linesMax: 3,
  windowMs: 600_000,
} as const satisfies RateLimitedLogOptions;
