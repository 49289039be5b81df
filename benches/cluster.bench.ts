// Compares the rate and CPU time of three nodes with three NATS nodes.

import { clusterKinds, withClusters } from './clusters.js';
import { LoadGenerator } from './load-generator.js';
import { measurePaired, recordPaired } from './paired.js';
import { pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { type BenchContext, inRoundOrder, type Report } from './section.js';
import { MANY_PUBLISHER_ROWS } from './workloads.js';

const DURABLE = ['durable-single', 'durable-online'] as const;
/** These measure our forwarding between nodes, and have no peer. */
const CLEAN = ['single1', 'pair1'] as const;
const SCENARIOS: readonly string[] = [...DURABLE, ...CLEAN];

const DETAIL_ROWS = {
  'durable-single p50': { title: '`durable-single`, median µs to PUBACK' },
  'durable-online rate': { title: '`durable-online`, messages/s', better: 'higher' },
  'durable-online cpu': { title: '`durable-online`, CPU µs' },
  'single1 rate': { title: '`single1` from one node to another, messages/s', better: 'higher' },
  'single1 cpu': { title: '`single1` from one node to another, CPU µs' },
  'pair1 rate': { title: '`pair1` from one node to another, messages/s', better: 'higher' },
  'pair1 cpu': { title: '`pair1` from one node to another, CPU µs' },
} as const;

const ROWS = { ...MANY_PUBLISHER_ROWS, ...DETAIL_ROWS };

export async function run(context: BenchContext): Promise<Report> {
  const { rounds, earlier, scenarios = SCENARIOS } = context;
  if (scenarios.some((name) => !SCENARIOS.includes(name))) throw new Error(`--scenarios accepts: ${SCENARIOS}`);
  const generator = new LoadGenerator(context);
  const samples = new Samples<string>(ROWS, rounds);
  const kinds = clusterKinds(earlier);
  pinToClientCore();
  for (let round = 0; round < rounds; round++)
    await withClusters(inRoundOrder(kinds, round), async (clusters) => {
      const builds = clusters.filter(({ isNative }) => !isNative);
      for (const [names, group] of [
        [DURABLE, clusters],
        [CLEAN, builds],
      ] as const)
        for (const name of names.filter((one) => scenarios.includes(one)))
          recordPaired(samples, name, await measurePaired(generator, name, group, context), round);
    });
  return {
    markdown: samples.paired(Object.keys(MANY_PUBLISHER_ROWS)),
    details: samples.paired(Object.keys(DETAIL_ROWS)),
    comparison: samples.comparison(),
  };
}
