// Caches a health probe. Load balancers poll often and time out after 500 ms or less. Probing another machine takes
// longer exactly when that machine is stalled. So a frequent caller gets the cached result, and its call starts the
// next probe.

import type { CheckResult } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** How long a result is cached. Later callers wait for a new probe. */
const SEEN_MS_MAX = 2000;

/** `look` must not reject, and must take less than SEEN_MS_MAX. */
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
