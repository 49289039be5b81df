// Runs a range of seeds of the journal.

import { simulateJournal } from '@robustmq/journal-engine/testing';
import { runSeeds } from './run-row.js';

await runSeeds(simulateJournal);
