// Drivers call listeners in the middle of a commit. An exception must not reach them, or the commit's appends would
// never settle.

import { AssertionFailure } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { loggerForMistakes } from '@robustmq/stdx/unknown-options';
import type { AppendListener } from './read-types.js';

export interface GuardDeps {
  readonly clock: Clock;
  readonly logger: Logger | undefined;
}

/** Returns a listener that logs its failures, at a limited rate, instead of throwing or rejecting. */
export function guarded<Args extends unknown[], Result>(
  name: string,
  listener: (...args: Args) => Result,
  { clock, logger }: GuardDeps,
): (...args: Args) => Result | undefined {
  let failures: RateLimitedLog | undefined;
  const report = (err: unknown): void => {
    if (err instanceof AssertionFailure) {
      void Promise.reject(err); // a violated invariant stays fatal
      return;
    }
    failures ??= new RateLimitedLog(clock, loggerForMistakes(logger), { level: 'error', linesMax: 1 });
    failures.log({ err }, `the ${name} listener failed`);
  };
  return (...args) => {
    try {
      const result = listener(...args);
      // report() never rejects, except for a violated invariant.
      if (result instanceof Promise) result.catch(report);
      return result;
    } catch (error) {
      report(error);
      return undefined;
    }
  };
}

export function guardedAppendListener(listener: AppendListener, deps: GuardDeps): AppendListener {
  const demand = guarded('demand', () => listener.demand(), deps);
  return {
    onEnd: guarded('onEnd', (end) => listener.onEnd(end), deps),
    onPage: guarded('onPage', (page) => listener.onPage(page), deps),
    demand: () => demand() ?? 'none',
    filterId: guarded('filterId', () => listener.filterId?.(), deps),
  };
}
