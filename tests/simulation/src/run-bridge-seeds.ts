// Runs random histories of two brokers with a bridge between them, and of sites in chains and rings.

import { runAccountingHistory } from '../../../packages/bridges/test/accounting-history.js';
import { runBacklogHistory } from '../../../packages/bridges/test/backlog-history.js';
import { runChangeHistory } from '../../../packages/bridges/test/change-history.js';
import { runFailoverHistory } from '../../../packages/bridges/test/failover-history.js';
import { runHistory } from '../../../packages/bridges/test/history.js';
import { runRetainedHistory } from '../../../packages/bridges/test/retained-history.js';
import { runSiteHistory, SHAPES } from '../../../packages/bridges/test/site-history.js';
import { releaseWithoutOrigins } from './release-without-origins.js';
import { runSeeds } from './run-row.js';

async function runSiteHistories(seed: number): Promise<string | undefined> {
  for (const shape of SHAPES)
    for (const earlier of new Set([undefined, releaseWithoutOrigins])) {
      const violation = await runSiteHistory(seed, shape, earlier);
      if (violation !== undefined) return violation;
    }
  return undefined;
}

await runSeeds(async ({ seed }) => {
  const all = async () =>
    (await runHistory(seed)) ??
    (await runChangeHistory(seed)) ??
    (await runBacklogHistory(seed)) ??
    (await runFailoverHistory(seed)) ??
    (await runRetainedHistory(seed)) ??
    (await runAccountingHistory(seed)) ??
    (await runAccountingHistory(seed, { hasStep: true })) ??
    (await runSiteHistories(seed));
  const violation = await all().catch((error: unknown) => String(error));
  return { seed, trace: 0, simulatedMs: 0, faults: {}, violation };
});
