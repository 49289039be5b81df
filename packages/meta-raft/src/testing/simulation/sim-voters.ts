// A simulated Raft group without faults of its own, for tests that choose which voters fail.

import type { Prng } from '@robustmq/stdx/prng';
import { randomSettings } from './random-settings.js';
import type { SimWorld } from './sim-event-loop.js';
import { SimNetwork } from './sim-network.js';
import { SimNode } from './sim-node.js';

/**
 * Returns the voters by id. They are not started.
 * @internal
 */
export function simulatedVoters(
  ids: readonly number[],
  world: SimWorld,
  prng: Prng,
  isCut: (from: number, to: number) => boolean = () => false,
): ReadonlyMap<number, SimNode> {
  const hosts = new Map(ids.map((id) => [id, { id, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 }]));
  const network = new SimNetwork({ world, prng: prng.fork('network'), hosts, sent: () => {} });
  network.cut(isCut);
  const settings = {
    ...randomSettings(prng, ids, 0),
    founders: ids,
    groups: ['metadata'],
    judged: 'metadata',
  } as const;
  const voters = new Map<number, SimNode>();
  for (const [id, host] of hosts) {
    const voter = new SimNode(host, {
      world,
      network,
      prng: prng.fork(`node ${id}`),
      settings,
      peer: (node) => voters.get(node),
      booted: () => {},
      applied: () => {},
      failed: (_node, error) => {
        throw error;
      },
    });
    voters.set(id, voter);
  }
  return voters;
}
