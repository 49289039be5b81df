// Polling, for the state of another node or process, which may lag.

import { assert } from '@robustmq/stdx/assert';
import * as waits from '@robustmq/stdx/internal/waits';

/** Raise the interval if a poll takes much CPU time from the servers. The timeout ends before that of the test. */
const DEFAULTS = { intervalMs: 100, timeoutMs: 90_000 };

/** Repeats the assertions until they hold. */
export const eventually = <Result>(
  assertions: () => Result | Promise<Result>,
  polling?: waits.Polling,
): Promise<Result> => waits.eventually(assertions, { ...DEFAULTS, ...polling });

/** Repeats the condition until it is truthy. An error counts as false, because a server may not be listening yet. */
export const until = (holds: () => unknown, polling?: waits.Polling): Promise<void> =>
  eventually(async () => assert(Boolean(await holds()), `this never held: ${holds}`), polling);
