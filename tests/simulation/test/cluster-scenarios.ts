import { beforeAll, expect, it } from '@jest/globals';
import type { ClusterReport } from '../src/cluster/run.js';
import { SCENARIOS } from '../src/cluster/scenarios/index.js';
import { builtReleases } from '../src/releases.mjs';
import type { ClusterJob } from '../src/simulator.mjs';
import { failuresOf, folder, sharedSimulator } from './run-simulation.js';

export const CRASH_SCENARIOS = ['power-cut-of-the-writer', 'lost-quorum-copy', 'two-nodes-die', 'short-pause'];

/** Returns every second of the other scenarios. Each half has a test file, so that they run on two cores. */
export const otherScenarios = ({ half }: { readonly half: 0 | 1 }): string[] =>
  Object.keys(SCENARIOS).filter((name, index) => !CRASH_SCENARIOS.includes(name) && index % 2 === half);

export function testScenarios(names: readonly string[]): void {
  const simulate = sharedSimulator<ClusterReport>('cluster');
  let cluster: ClusterJob;
  beforeAll(async () => {
    cluster = await builtReleases(folder, { rebuilds: false }); // other tests run the built server meanwhile
  });

  it.each(names)('the scenario %s', async (scenario) => {
    expect(failuresOf(await simulate({ cluster: { ...cluster, scenario } }))).toEqual([]);
  });
}
