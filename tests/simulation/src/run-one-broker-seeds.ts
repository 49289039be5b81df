// Runs a range of seeds of one broker that restarts alone, one line of JSON for each: a server in odd seeds, an
// embedded broker in even ones. Bundled by simulate.mjs, with or without a planted fault.

import { simulateBrokers } from './brokers/broker-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds((options) => simulateBrokers({ ...options, serving: options.seed % 2 === 1 ? 'alone' : 'embedded' }));
process.exit(); // killed brokers leave timers behind
