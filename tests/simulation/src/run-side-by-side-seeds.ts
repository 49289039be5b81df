// Runs a range of seeds of active-active brokers, one line of JSON for each. Bundled by simulate.mjs, with or without a
// planted fault.

import { simulateBrokers } from './brokers/broker-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds((options) => simulateBrokers({ ...options, serving: 'together' }));
process.exit(); // killed brokers leave timers behind
