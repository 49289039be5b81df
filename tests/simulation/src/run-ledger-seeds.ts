// Runs a range of seeds in which all features and an operator meet.

import { simulateLedger } from './ledger/ledger-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds(simulateLedger);
