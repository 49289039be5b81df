// Runs random histories of two brokers with a bridge between them.

import { runChangeHistory } from '../../../packages/bridges/test/change-history.js';
import { runHistory } from '../../../packages/bridges/test/history.js';
import { runSeeds } from './run-row.js';

await runSeeds(async ({ seed }) => {
  const both = async () => (await runHistory(seed)) ?? (await runChangeHistory(seed));
  const violation = await both().catch((error: unknown) => String(error));
  return { seed, trace: 0, simulatedMs: 0, faults: {}, violation };
});
