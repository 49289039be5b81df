// Runs a range of seeds of the journal, one line of JSON for each. Bundled by simulate.mjs, with or without a planted
// fault.

import { simulateJournal } from '@robustmq/journal-engine/testing';
import { runSeeds } from './run-row.js';

await runSeeds(simulateJournal);
