// Generates background writes from random nodes in the groups that are not checked.

import type { Prng } from '@robustmq/stdx/prng';
import type { GroupName } from '../../driver/group-id.js';
import type { SimWorld } from './sim-event-loop.js';
import type { SimNode } from './sim-node.js';

export interface SimBackgroundWritesDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimNode[];
  readonly groups: readonly GroupName[];
}

const PAUSE_MS = { shortest: 20, longest: 600 };
const KEYS = 20;

export class SimBackgroundWrites {
  readonly #deps: SimBackgroundWritesDeps;
  #isStopped = false;

  constructor(deps: SimBackgroundWritesDeps) {
    this.#deps = deps;
  }

  start(): void {
    for (const group of this.#deps.groups) this.#later(group);
  }

  stop(): void {
    this.#isStopped = true;
  }

  #later(group: GroupName): void {
    const { world, prng } = this.#deps;
    world.schedule(prng.between(PAUSE_MS.shortest, PAUSE_MS.longest), {
      source: 'script',
      fire: () => this.#write(group),
    });
  }

  #write(group: GroupName): void {
    if (this.#isStopped) return;
    const { prng, nodes } = this.#deps;
    const key = `${group} ${prng.between(1, KEYS)}`;
    const life = prng.pick(nodes).running?.groups.get(group);
    life?.client.put(key, Buffer.from(String(prng.next()))).catch(() => {});
    this.#later(group);
  }
}
