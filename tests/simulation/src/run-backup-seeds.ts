// Runs a range of seeds of the backup simulation.

import { simulateBackup } from './backups/backup-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds(simulateBackup);
