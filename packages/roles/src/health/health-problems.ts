// Selects the problems in a health report that `status` and the dashboard show first. Pure.

import type { HealthReport } from '@robustmq/node-runtime';
import { NOT_STARTED as UNSTARTED_CHECK } from '@robustmq/node-runtime/internal';

export const NOT_STARTED = UNSTARTED_CHECK.reason;

/** Lists causes before consequences. For example, if the metadata fails, the registration and the shards fail too. */
const CHECK_ORDER = ['disk', 'dns', 'metadata', 'storage', 'shards'];

/** Omits the check of the whole cluster, for a view that lists failed nodes itself. */
export function ownChecks({ checks }: Pick<HealthReport, 'checks'>): Pick<HealthReport, 'checks'> {
  const { cluster: _cluster, ...own } = checks;
  return { checks: own };
}

/** Returns the messages of failing checks, then those of degraded checks. Each message gives a cause and a remedy. */
export function healthProblems({ checks }: Pick<HealthReport, 'checks'>): string[] {
  const rank = (name: string) => (CHECK_ORDER.includes(name) ? CHECK_ORDER.indexOf(name) : CHECK_ORDER.length);
  const results = Object.entries(checks)
    .sort(([one], [other]) => rank(one) - rank(other))
    .map(([, result]) => result);
  return [
    ...results.flatMap((result) => (result.ok || result.reason === NOT_STARTED ? [] : [result.reason])),
    ...results.flatMap((result) => (result.ok && result.degraded ? (result.detail ?? []) : [])),
  ];
}
