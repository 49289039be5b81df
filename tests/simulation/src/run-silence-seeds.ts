// Runs two weeks of 1,200 topics for each seed, one line of JSON for each. Bundled by simulate.mjs, with or without a
// planted fault.

import { runSeeds } from './run-row.js';
import { simulateSilence } from './silence/silence-simulation.js';

await runSeeds(({ seed }) => simulateSilence(seed));
