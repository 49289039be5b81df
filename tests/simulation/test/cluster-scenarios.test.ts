import { beforeAll, expect, it } from '@jest/globals';
import type { ClusterReport } from '../src/cluster/run.js';
import { SCENARIOS } from '../src/cluster/scenarios/index.js';
import { builtReleases } from '../src/releases.mjs';
import type { ClusterJob } from '../src/simulator.mjs';
import { failuresOf, folder, sharedSimulator } from './run-simulation.js';

const simulate = sharedSimulator<ClusterReport>('cluster');
let cluster: ClusterJob;
beforeAll(async () => {
  cluster = await builtReleases(folder, { rebuilds: false }); // other tests run the built server meanwhile
});

it.each(Object.keys(SCENARIOS))('the scenario %s', async (scenario) => {
  expect(failuresOf(await simulate({ cluster: { ...cluster, scenario } }))).toEqual([]);
});
