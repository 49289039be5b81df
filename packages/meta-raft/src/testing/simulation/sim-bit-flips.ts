// Flips bits in a node's stored data, which the node finds at its next startup.
//
// The last log write is never damaged, because that is indistinguishable from a torn, unacknowledged write
// (packages/wal, DESIGN.md). So the location is chosen first, and the bit is flipped once a later write is durable.

import type { Prng } from '@robustmq/stdx/prng';
import type { NodeLossBudget } from './node-loss-budget.js';
import type { SimWorld } from './sim-event-loop.js';
import { LOG_DIRECTORY, type SimNode } from './sim-node.js';

export interface SimBitFlipsDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly budget: NodeLossBudget;
  /** Stops the process and restarts it later. */
  readonly restart: (node: SimNode, after: 'power' | 'process') => void;
}

const LATER_MS = 400;

export class SimBitFlips {
  readonly #deps: SimBitFlipsDeps;
  #flipped = 0;

  constructor(deps: SimBitFlipsDeps) {
    this.#deps = deps;
  }

  /** The number of flipped bits. */
  get flipped(): number {
    return this.#flipped;
  }

  strike(node: SimNode): void {
    const { prng, budget } = this.#deps;
    if (!budget.allows(node)) return;
    if (prng.chance(0.4)) this.#done(node, () => node.flipBitOfState(prng));
    else void this.#strikeLog(node);
  }

  async #strikeLog(node: SimNode): Promise<void> {
    const { world, prng, budget } = this.#deps;
    const { disk, running } = node;
    const path = `${LOG_DIRECTORY}/${prng.pick(await disk.list(LOG_DIRECTORY))}`;
    const at = writtenByte(disk.contentOf(path), prng);
    if (at === undefined || !running) return;
    const bit = prng.between(0, 7);
    const { lastIndex } = running.raft.log;
    const flip = () => {
      const isBehind = node.running === running && running.raft.log.appliedIndex > lastIndex; // applied implies durable
      if (!isBehind || !budget.allows(node)) return;
      this.#done(node, () => {
        disk.flipBit(path, at, bit);
        return true;
      });
    };
    world.schedule(LATER_MS, { source: 'script', fire: flip });
  }

  #done(node: SimNode, flip: () => boolean): void {
    const { prng, budget, restart } = this.#deps;
    if (!flip()) return;
    this.#flipped++;
    budget.spend(node);
    // A power loss discards the unsynced state, so that only the log has the acknowledged entries.
    restart(node, prng.chance(0.7) ? 'power' : 'process');
  }
}

/** Returns the position of a non-zero byte, because damage to unwritten space has no effect. */
function writtenByte(content: Buffer | undefined, prng: Prng): number | undefined {
  if (!content || content.length === 0) return undefined;
  const from = prng.between(0, content.length - 1);
  const at = content.findIndex((byte, i) => i >= from && byte !== 0);
  return at < 0 ? undefined : at;
}
