// Runs a range of seeds of active-active brokers.

import { simulateBrokers } from './brokers/broker-simulation.js';
import { runSeeds } from './run-row.js';

await runSeeds((options) => simulateBrokers({ ...options, serving: 'together' }));
