// Does for an embedded node what systemd does for a server: it restarts the node after a failure that may pass.

import { type Clock, keepProcessAlive } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { retry } from '@robustmq/stdx/retry';
import type { ClusterError } from './errors.js';
import { toClusterError } from './node-settings.js';

const RESTART_DELAY_MS = 2000;

export interface SupervisorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** The first start is not retried, because the application is waiting for its result. */
  readonly hasStarted: () => boolean;
}

/** Resolves when the node has stopped for good: with its error, or with undefined after the signal. */
export async function supervise(
  runNode: () => Promise<void>,
  { clock, logger, signal, hasStarted }: SupervisorDeps,
): Promise<ClusterError | undefined> {
  const release = keepProcessAlive(clock); // the node has no open port between two runs
  try {
    await retry(runNode, {
      clock,
      signal,
      delays: RESTART_DELAY_MS,
      isRetryable: (error) => hasStarted() && toClusterError(error).next === 'later',
      onRetry: (error) => logger.warn(`this node restarts: ${toClusterError(error).message}`),
    });
    return undefined;
  } catch (error) {
    return signal.aborted ? undefined : toClusterError(error);
  } finally {
    release();
  }
}
