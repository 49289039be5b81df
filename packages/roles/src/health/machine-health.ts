// The health checks of the name service and the log. Neither makes a node unready, because it still serves.

import type { CheckResult } from '@robustmq/node-runtime';
import type { LookupProblem } from '@robustmq/stdx/address-cache';
import { errorMessage } from '@robustmq/stdx/coded-error';

/** Reports slow or failing DNS lookups. It names only one host, because a failing name server affects all of them. */
export function checkLookups([first, ...others]: readonly LookupProblem[]): CheckResult {
  if (first === undefined) return { ok: true };
  const what =
    first.kind === 'slow'
      ? `is slow: a lookup of ${first.host} takes ${Math.round(first.durationMs / 1000)} s`
      : `fails for ${first.host}: ${errorMessage(first.error)}`;
  const more = others.length === 0 ? '' : ` (${others.length + 1} names are affected)`;
  const advice =
    'Check the DNS servers in /etc/resolv.conf. Until then, peers are reached at their last known addresses';
  return { ok: true, degraded: true, detail: `name resolution ${what}${more}. ${advice}` };
}

export function checkLog(problem: string | undefined): CheckResult {
  if (problem === undefined) return { ok: true };
  const advice = 'Free space on its disk, or check the program that reads it';
  return { ok: true, degraded: true, detail: `the log cannot be written: ${problem}. ${advice}` };
}
