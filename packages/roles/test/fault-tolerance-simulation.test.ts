// Compares outagesWithout() with simulated clusters: if it finds no outage, publishing continues without the nodes, and
// every acknowledged message is readable.

import { expect, it, jest } from '@jest/globals';
import { type Departure, setJournalNodeMode } from '@robustmq/journal-engine/client';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { faultToleranceOf } from '../src/fault-tolerance/fault-tolerance.js';
import { outagesWithout } from '../src/fault-tolerance/outages.js';
import { SimulatedCluster } from './simulated-cluster.js';

jest.setTimeout(120_000); // a busy machine

const SEEDS = 60;

const range = (count: number, first = 1) => Array.from({ length: count }, (_, at) => first + at);

const subsetsOf = (nodes: readonly number[]): number[][] =>
  range(2 ** nodes.length, 0).map((bits) => nodes.filter((_, at) => bits & (1 << at)));

/** Leaves segments with missing replicas, and takeovers and repairs in progress. */
async function disturb(cluster: SimulatedCluster, prng: Prng): Promise<void> {
  const node = prng.pick([...cluster.online]);
  if (prng.chance(0.2)) await setJournalNodeMode(cluster.meta.memory, node, 'drains');
  else {
    await cluster.kill([node]);
    await cluster.pass(prng.pick([10, 8_000]));
    await cluster.publish();
    if (prng.chance(0.8) || cluster.online.size === 0) await cluster.start(node);
  }
  await cluster.pass(prng.pick([1, 1_000, 12_000]));
}

it.each(range(SEEDS))('seed %i: the cluster works without the nodes that may leave', async (seed) => {
  const prng = createPrng(`scenario ${seed}`);
  const kind = prng.pick<Departure['kind']>(['failure', 'failure', 'stop', 'removal']);
  const size = prng.between(2, 6);
  const shape = {
    journalNodes: range(size),
    // The simulated voters have no graceful shutdown.
    voters: kind === 'failure' ? range(prng.pick([3, 4, 5, 5]), prng.between(1, 3)) : [],
    replicationFactor: Math.min(prng.pick([2, 3, 3, 4, 5, 5]), size + 1),
    leftAlone: prng.pick(['waits', 'waits', 'goes on'] as const),
  };
  const cluster = new SimulatedCluster(shape, seed);
  await cluster.bootstrap();
  expect(await cluster.publish()).toBe(true);
  for (let round = 0; round < 2; round++) {
    if (prng.chance(0.6)) await disturb(cluster, prng);
    const topology = await cluster.topology();
    const subsets = subsetsOf([...cluster.online]);
    const fatal = subsets.filter((nodes) => outagesWithout(topology, { nodes, kind: 'failure' }).length > 0);
    const fewestFatal = Math.min(...fatal.map(({ length }) => length));
    expect(faultToleranceOf(topology).toleratedNodeFailures).toBe(Math.max(0, fewestFatal - 1));

    const allowed = subsets.filter(
      (nodes) => (kind === 'failure' || nodes.length === 1) && outagesWithout(topology, { nodes, kind }).length === 0,
    );
    if (allowed.length === 0) break;
    const most = Math.max(...allowed.map(({ length }) => length));
    const nodes = prng.pick(allowed.filter(({ length }) => length === most));
    if (kind === 'failure') await cluster.kill(nodes);
    else for (const node of nodes) await cluster.stop(node, kind === 'removal' ? nodes : []);
    const scenario = JSON.stringify({ ...shape, round, kind, nodes });
    expect([scenario, ...(await cluster.brokenComponents())]).toEqual([scenario]);
  }
});

it.each([
  { voters: 5, journalNodes: 5, replicationFactor: 5, nodes: [1, 2], broken: [] },
  { voters: 5, journalNodes: 5, replicationFactor: 3, nodes: [1, 2], broken: ['messages'] },
  { voters: 3, journalNodes: 5, replicationFactor: 5, nodes: [1, 2], broken: ['metadata'] },
  { voters: 3, journalNodes: 3, replicationFactor: 2, nodes: [1], broken: ['messages'] },
  { voters: 2, journalNodes: 2, replicationFactor: 1, nodes: [2], broken: ['metadata', 'messages'] },
])('predicts exactly what breaks in %j', async ({ voters, journalNodes, replicationFactor, nodes, broken }) => {
  const cluster = new SimulatedCluster(
    { voters: range(voters), journalNodes: range(journalNodes), replicationFactor },
    1,
  );
  await cluster.bootstrap();
  await cluster.publish();
  const predicted = outagesWithout(await cluster.topology(), { nodes, kind: 'failure' });
  await cluster.kill(nodes);
  expect([predicted.map(({ component }) => component), await cluster.brokenComponents()]).toEqual([broken, broken]);
});
