import { beforeAll, expect, it } from '@jest/globals';
import type { ClusterReport } from '../src/cluster/run.js';
import { SCENARIOS } from '../src/cluster/scenarios/index.js';
import { builtReleases } from '../src/releases.mjs';
import type { ClusterJob } from '../src/simulator.mjs';
import { failuresOf, folder, sharedSimulator } from './run-simulation.js';

/** Defines the tests of every second scenario. Each half has a test file, so that they run on two cores. */
export function testScenarios({ half }: { readonly half: 0 | 1 }): void {
  const simulate = sharedSimulator<ClusterReport>('cluster');
  let cluster: ClusterJob;
  beforeAll(async () => {
    cluster = await builtReleases(folder, { rebuilds: false }); // other tests run the built server meanwhile
  });

  it.each(Object.keys(SCENARIOS).filter((_, index) => index % 2 === half))('the scenario %s', async (scenario) => {
    expect(failuresOf(await simulate({ cluster: { ...cluster, scenario } }))).toEqual([]);
  });
}
