// Drivers call listeners in the middle of a commit. An exception must not reach them, or the commit's appends would
// never settle.

import { AssertionFailure } from '@robustmq/stdx/assert';
import type { Logger } from '@robustmq/stdx/logger';
import { loggerForMistakes } from '@robustmq/stdx/unknown-options';
import type { AppendListener } from './read-types.js';

/** Returns a listener that logs its first failure instead of throwing or rejecting. */
export function guarded<Args extends unknown[], Result>(
  name: string,
  listener: (...args: Args) => Result,
  logger: Logger | undefined,
): (...args: Args) => Result | undefined {
  let hasFailed = false;
  const report = (err: unknown): void => {
    if (err instanceof AssertionFailure)
      void Promise.reject(err); // a violated invariant stays fatal
    else if (!hasFailed)
      loggerForMistakes(logger).error({ err }, `the ${name} listener failed; its later failures are not logged`);
    hasFailed = true;
  };
  return (...args) => {
    try {
      const result = listener(...args);
      if (result instanceof Promise) result.catch(report);
      return result;
    } catch (error) {
      report(error);
      return undefined;
    }
  };
}

export function guardedAppendListener(listener: AppendListener, logger: Logger | undefined): AppendListener {
  const demand = guarded('demand', () => listener.demand(), logger);
  return {
    onEnd: guarded('onEnd', (end) => listener.onEnd(end), logger),
    onPage: guarded('onPage', (page) => listener.onPage(page), logger),
    demand: () => demand() ?? 'none',
    filterId: guarded('filterId', () => listener.filterId?.(), logger),
  };
}
