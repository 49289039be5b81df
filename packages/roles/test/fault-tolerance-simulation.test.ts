// Compares outagesWithout() with simulated clusters: if it finds no outage, publishing continues without the nodes, and
// every acknowledged message is readable.

import { describe, expect, it, jest } from '@jest/globals';
import { type Departure, readClusterState, setJournalNodeMode } from '@robustmq/journal-engine/client';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { faultToleranceOf } from '../src/fault-tolerance/fault-tolerance.js';
import { outagesWithout } from '../src/fault-tolerance/outages.js';
import { SimulatedCluster } from './simulated-cluster.js';

jest.setTimeout(120_000); // a busy machine

const SEEDS = Number(process.env['SEEDS'] ?? 80);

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

/** Breaks links in one or both directions, fills disks, and exhausts memory. These faults last. */
async function impair(cluster: SimulatedCluster, prng: Prng): Promise<void> {
  const nodes = [...cluster.online];
  for (let links = prng.pick([0, 1, 1, 1, 2, 3]); links > 0; links--) {
    const from = prng.pick(nodes);
    const to = prng.pick(nodes.filter((node) => node !== from));
    cluster.cuts.push([from, to]);
    if (prng.chance(0.5)) cluster.cuts.push([to, from]);
  }
  if (prng.chance(0.3)) cluster.fillDisks(prng.pick(nodes));
  if (prng.chance(0.5))
    for (const node of nodes) cluster.memoryPressure.set(node, prng.pick(['normal', 'high', 'critical']));
  if (prng.chance(0.5)) await cluster.brokenComponents(); // lets the cluster adapt first
}

it.each(range(SEEDS))('seed %i: the cluster works without the nodes that may leave', async (seed) => {
  const prng = createPrng(`scenario ${seed}`);
  const kind = prng.pick<Departure['kind']>(['failure', 'failure', 'stop', 'removal']);
  const size = prng.between(2, 6);
  const shape = {
    journalNodes: range(size),
    brokers: prng.pick([range(size), range(size), range(3, size)]),
    // The simulated voters have no graceful shutdown.
    voters: kind === 'failure' ? range(prng.pick([3, 4, 5, 5]), prng.between(1, 3)) : [],
    replicationFactor: Math.min(prng.pick([2, 3, 3, 4, 5, 5]), size + 1),
    leftAlone: prng.pick(['waits', 'waits', 'goes on'] as const),
  };
  const cluster = new SimulatedCluster(shape, seed);
  await cluster.bootstrap();
  expect(await cluster.publish()).toBe(true);
  if (seed % 2 === 0) await impair(cluster, prng);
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
    const scenario = JSON.stringify({ ...shape, round, kind, nodes, cuts: cluster.cuts });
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

describe('a lasting partition between journal nodes', () => {
  async function started(nodes: number) {
    const cluster = new SimulatedCluster({ voters: [], journalNodes: range(nodes), replicationFactor: 3 }, 1);
    await cluster.bootstrap();
    /** Publishes every ten seconds, and returns the segments. */
    const run = async (minutes: number) => {
      for (const _ of range(6 * minutes)) {
        await cluster.publish();
        await cluster.pass(9_500);
      }
      return [...(await readClusterState(cluster.meta.memory)).segments.values()].flat();
    };
    return { cluster, run };
  }

  it.each<{ nodes: number; minutes: number; cuts: SimulatedCluster['cuts'] }>([
    { nodes: 3, minutes: 60, cuts: [[1, 2]] },
    {
      nodes: 3,
      minutes: 2,
      cuts: [
        [1, 2],
        [1, 3],
      ],
    },
    {
      nodes: 4,
      minutes: 2,
      cuts: [
        [1, 2],
        [3, 4],
      ],
    },
  ])('adds no segments once placement avoids it, and is repaired afterwards: %j', async ({ nodes, minutes, cuts }) => {
    const { cluster, run } = await started(nodes);
    cluster.cuts.push(...cuts);
    const settled = await run(2);
    const rolledByAge = nodes * Math.floor(minutes / 60);
    expect(await run(minutes)).toHaveLength(settled.length + rolledByAge);
    if (cuts.length === 1) expect(settled.filter(({ replicas }) => replicas.length < 3)).toEqual([]);
    expect(await cluster.publish()).toBe(true);
    cluster.cuts.length = 0;
    expect((await run(2)).filter(({ replicas }) => replicas.length < 3)).toEqual([]);
    expect(await cluster.brokenComponents()).toEqual([]);
  });

  it('rolls ever more rarely if a node responds to probes, but receives no records', async () => {
    const { cluster, run } = await started(3);
    Object.assign(cluster.network.service(3) ?? {}, { accept: () => ({ receive: () => {}, ended: () => {} }) });
    const settled = await run(6);
    expect(settled.length).toBeGreaterThan(3);
    expect((await run(5)).length - settled.length).toBeLessThanOrEqual(2);
  });
});
