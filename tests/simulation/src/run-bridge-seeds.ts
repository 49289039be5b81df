// Runs random histories of two brokers with a bridge between them.

import { runAccountingHistory } from '../../../packages/bridges/test/accounting-history.js';
import { runBacklogHistory } from '../../../packages/bridges/test/backlog-history.js';
import { runChangeHistory } from '../../../packages/bridges/test/change-history.js';
import { runFailoverHistory } from '../../../packages/bridges/test/failover-history.js';
import { runHistory } from '../../../packages/bridges/test/history.js';
import { runRetainedHistory } from '../../../packages/bridges/test/retained-history.js';
import { runSeeds } from './run-row.js';

await runSeeds(async ({ seed }) => {
  const all = async () =>
    (await runHistory(seed)) ??
    (await runChangeHistory(seed)) ??
    (await runBacklogHistory(seed)) ??
    (await runFailoverHistory(seed)) ??
    (await runRetainedHistory(seed)) ??
    (await runAccountingHistory(seed));
  const violation = await all().catch((error: unknown) => String(error));
  return { seed, trace: 0, simulatedMs: 0, faults: {}, violation };
});
