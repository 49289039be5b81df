// Runs a range of seeds of the metadata service.

import { simulateMeta } from '@robustmq/meta-raft/testing';
import { runSeeds } from './run-row.js';

await runSeeds(simulateMeta);
