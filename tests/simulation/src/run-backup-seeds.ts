// Runs a range of seeds of the backup simulation, one line of JSON for each. Bundled by simulate.mjs, with or without a
// planted fault.

import { simulateBackup } from './backups/backup-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds(simulateBackup);
process.exit(); // killed brokers leave timers behind
