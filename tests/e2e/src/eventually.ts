import { systemClock as clock } from '@robustmq/stdx/clock';
import { retry } from '@robustmq/stdx/retry';

/** Repeats the assertions until they hold. Use it for the state of another node or process, which may lag. */
export const eventually = <Result>(assertions: () => Result | Promise<Result>): Promise<Result> =>
  retry(async () => assertions(), { clock, delays: 100, isRetryable: () => true, deadlineMs: clock.now() + 90_000 });
