// Caches a health probe. Load balancers poll often and time out after 500 ms or less. A probe of another machine takes
// longer than that if the machine is stalled. So a frequent caller gets the cached result immediately, and each call
// starts the next probe.

import type { CheckResult } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** How long a result is cached. After this time, callers wait for a new probe. */
const CACHE_MS = 2000;

/** `poll` must not reject, and must take less than CACHE_MS. */
export function cachedProbe(poll: () => Promise<CheckResult>, clock: Clock): () => CheckResult | Promise<CheckResult> {
  let cached: { readonly result: CheckResult; readonly atMs: number } | undefined;
  let pending: Promise<CheckResult> | undefined;
  return () => {
    pending ??= poll().then((result) => {
      cached = { result, atMs: clock.now() };
      pending = undefined;
      return result;
    });
    return cached !== undefined && clock.now() - cached.atMs < CACHE_MS ? cached.result : pending;
  };
}
