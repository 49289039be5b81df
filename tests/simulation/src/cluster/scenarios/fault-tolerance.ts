// Compares the reported fault tolerance with what happens, in clusters of other sizes and under lasting faults.

import type { Prng } from '@robustmq/stdx/prng';
import { ALL_ROLES, type Layout, times } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { Fault } from '../fault.js';
import { NOTICED_MS } from '../fault.js';
import { FAULTS } from '../faults.js';
import type { Parts, Scenario, Stage } from './stage.js';

const LASTING_FAULTS = ['broken link', 'one-way link', 'full disk', 'hung disk', 'power cut'] as const;

const layoutOf = (voters: number, others: number, replicas: number): Partial<Layout> => ({
  nodes: [...times(voters, ...ALL_ROLES), ...times(others, 'journal', 'broker')],
  settings: { 'journal.replication_factor': replicas },
});

function sample(prng: Prng, nodes: readonly ClusterNode[], count: number): ClusterNode[] {
  const ranks = new Map(nodes.map((node) => [node, prng.next()]));
  return nodes.toSorted((one, other) => (ranks.get(one) ?? 0) - (ranks.get(other) ?? 0)).slice(0, count);
}

function fail({ run }: Stage, nodes: readonly ClusterNode[]): void {
  for (const node of nodes) {
    run.tell(node.name, 'fails for good');
    node.hold('power cut');
  }
}

/** The cluster reports `tolerated`, and the loss of the nodes makes exactly the `broken` component unavailable. */
const exactly =
  (
    layout: Partial<Layout>,
    tolerated: number,
    select: (parts: Parts) => Promise<ClusterNode[]>,
    broken?: string,
  ): Scenario =>
  async (stage) => {
    const parts = await stage.start(layout, tolerated);
    const { cluster, traffic } = parts;
    const { run } = stage;
    const before = await cluster.faultTolerance();
    await run.expect(
      `a tolerance of ${tolerated}: ${before.message}`,
      () => before.toleratedNodeFailures === tolerated,
    );
    fail(stage, await select(parts));
    await run.pause(NOTICED_MS);
    const { components = [] } = await cluster.faultTolerance();
    const unavailable = components.filter(({ available }) => !available).map(({ name }) => name);
    await run.expect(`${broken ?? 'nothing'} is unavailable, not ${unavailable}`, () => unavailable[0] === broken);
    await run.expect(
      'it serves exactly if nothing is',
      async () => (await traffic.isServed()) === (broken === undefined),
    );
  };

const voters =
  (count: number) =>
  async ({ cluster }: Parts) =>
    cluster.voters.slice(0, count);
const replicas =
  (count: number) =>
  async ({ cluster }: Parts) =>
    (await cluster.replicas()).slice(0, count);

export const FAULT_TOLERANCE: Readonly<Record<string, Scenario>> = {
  'two-of-five-nodes': exactly(layoutOf(5, 0, 5), 2, voters(2)),
  'two-of-three-replicas': exactly(layoutOf(5, 0, 3), 1, replicas(2), 'messages'),
  'two-of-three-voters': exactly(layoutOf(3, 2, 5), 1, voters(2), 'metadata'),
  // The third node replaces the lost replica, on which the reported tolerance does not count.
  'one-of-two-replicas': exactly(layoutOf(3, 0, 2), 0, replicas(1)),
  'one-of-two-voters': exactly(layoutOf(2, 0, 1), 0, voters(1), 'metadata'),

  /** The seed chooses the size and the lasting faults. As many nodes fail as the cluster then tolerates. */
  'tolerance-under-lasting-faults': async (stage) => {
    const { prng, run } = stage;
    const [voters, others] = prng.pick([
      [3, 1],
      [4, 0],
      [4, 1],
      [5, 0],
      [5, 0],
      [5, 1],
    ] as const);
    const parts = await stage.start(layoutOf(voters, others, Math.min(voters + others, prng.pick([3, 4, 5, 5]))));
    const { cluster, nemesis, traffic } = parts;
    for (const node of sample(prng, cluster.nodes, prng.between(1, 2))) {
      const name = prng.pick(LASTING_FAULTS);
      run.tell(node.name, `${name} for good`);
      await (FAULTS[name] as Fault).begin(nemesis.siteOf(name, node, 0));
    }
    await run.pause(NOTICED_MS);
    const { toleratedNodeFailures, message } = await cluster.faultTolerance();
    run.tell('cluster', message);
    if (toleratedNodeFailures === 0) return;
    run.count('proven tolerances');
    fail(
      stage,
      sample(
        prng,
        cluster.nodes.filter(({ isRunning }) => isRunning),
        toleratedNodeFailures,
      ),
    );
    await stage.serves(parts);
    await traffic.finish();
  },
};
