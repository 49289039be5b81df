// Load balancers ask often and wait for half a second or less. A look at another machine takes longer just when
// that one stands still. So a frequent caller gets the last result, and its call begins the next look.

import type { CheckResult } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** A result is given to callers for this long, in milliseconds; later callers wait for a new look. */
const SEEN_MS_MAX = 2000;

/** `look` never rejects, and takes less than SEEN_MS_MAX. */
export function lastLook(look: () => Promise<CheckResult>, clock: Clock): () => CheckResult | Promise<CheckResult> {
  let seen: { readonly result: CheckResult; readonly atMs: number } | undefined;
  let looking: Promise<CheckResult> | undefined;
  return () => {
    looking ??= look().then((result) => {
      seen = { result, atMs: clock.now() };
      looking = undefined;
      return result;
    });
    return seen !== undefined && clock.now() - seen.atMs < SEEN_MS_MAX ? seen.result : looking;
  };
}
