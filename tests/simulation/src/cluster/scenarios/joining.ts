// Machines form and repair a cluster with `join`. healing.ts checks that it stays one cluster, with distinct ids.

import { IDENTICAL, times } from '../cluster.js';
import type { FaultName } from '../faults.js';
import { form, heal } from '../healing.js';
import type { Scenario } from './stage.js';

const DURING_FORMATION: readonly FaultName[] = ['crash', 'power cut', 'isolation', 'one-way link', 'pause'];

export const JOINING: Readonly<Record<string, Scenario>> = {
  /** Three listed and two unlisted machines start at once. The seed chooses the faults that interrupt them. */
  formation: async ({ prng, run, install }) => {
    const { cluster, nemesis } = install({ nodes: [...IDENTICAL, ...times(2, 'journal', 'broker')] });
    // With slow commits, both unlisted machines read the next id before either has taken it.
    for (const { machine } of cluster.voters) machine.disk.syncMs = 60;
    for (const node of cluster.nodes) node.start();
    for (let faults = prng.between(0, 3); faults > 0; faults--) {
      await run.pause(prng.between(50, 1_500));
      await nemesis.inject(prng.pick(DURING_FORMATION), prng.pick(cluster.nodes), prng.pick([0, 300, 3_000]));
    }
    await heal(cluster);
  },

  /** An emptied voter must not found a cluster, whether its list is too short or its peers do not respond. */
  'emptied-voters': async ({ prng, install }) => {
    const { cluster, nemesis } = install();
    await form(cluster);
    await nemesis.inject('short list', prng.pick(cluster.voters), 5_000);
    await heal(cluster);
    const node = prng.pick(cluster.voters);
    await nemesis.inject('isolation', node, 12_000, () => nemesis.inject('lost disk', node, 0));
    await heal(cluster);
  },
};
