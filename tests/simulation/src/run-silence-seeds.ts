// Runs two weeks of 1,200 topics for each seed.

import { runSeeds } from './run-row.js';
import { simulateSilence } from './silence/silence-simulation.js';

await runSeeds(({ seed }) => simulateSilence(seed));
