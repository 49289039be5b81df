// Runs a range of seeds of one broker that restarts alone: a server in odd seeds, an embedded broker in even ones.

import { simulateBrokers } from './brokers/broker-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds((options) => simulateBrokers({ ...options, serving: options.seed % 2 === 1 ? 'alone' : 'embedded' }));
