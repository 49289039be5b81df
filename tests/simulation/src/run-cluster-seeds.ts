// Runs a range of seeds on whole nodes.

import { assert } from '@robustmq/stdx/assert';
import { playRandomFaults } from './cluster/random-faults.js';
import { Run } from './cluster/run.js';
import { SCENARIOS } from './cluster/scenarios/index.js';
import { Stage } from './cluster/scenarios/stage.js';
import { runSeeds } from './run-row.js';

await runSeeds(
  (options) => {
    const { cluster: job, seconds } = options;
    assert(job !== undefined, 'the job names a release');
    const run = new Run(options);
    if (job.scenario === undefined) return run.play(() => playRandomFaults(run, job, seconds));
    const scenario = SCENARIOS[job.scenario];
    if (scenario === undefined) throw new Error(`--scenario must be one of: ${Object.keys(SCENARIOS).join(', ')}`);
    return run.play(() => scenario(new Stage(run, job)));
  },
  { handlesRejections: true },
);
