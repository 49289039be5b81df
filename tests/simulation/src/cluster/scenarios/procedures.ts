// The procedures of the manual under traffic. Each fault has its own checks.

import type { FaultName } from '../faults.js';
import { heal } from '../healing.js';
import type { Scenario } from './stage.js';

const inTurn =
  (...faults: FaultName[]): Scenario =>
  async (stage) => {
    const { cluster, nemesis, traffic } = await stage.start();
    for (const fault of faults) {
      await nemesis.inject(fault, stage.prng.pick(cluster.voters), 0);
      await heal(cluster);
    }
    await traffic.finish();
  };

export const PROCEDURES: Readonly<Record<string, Scenario>> = {
  'split-roles-and-back': inTurn('split roles and back'),
  'moved-vote': inTurn('moved vote'),
  maintenance: inTurn('shared name as the list', 'interrupted removal', 'missed rotation'),
};
