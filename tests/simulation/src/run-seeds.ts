// Runs a range of seeds of the metadata service, one line of JSON for each. Bundled by simulate.mjs, with or without a
// planted fault.

import { simulateMeta } from '@robustmq/meta-raft/testing';
import { runSeeds } from './run-row.js';

await runSeeds(simulateMeta);
