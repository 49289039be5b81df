// Repeated kill -9 under load. Each server in turn is killed and restarted on the same files, while the clients of a
// `CheckedLoad` resume their sessions.

import { CheckedLoad, type LoadReport } from './checked-load.js';
import { ServingTogether } from './serving-together.js';

export interface KillCyclesOptions {
  readonly cycles: number;
  readonly seed: number;
  /** The number of cluster nodes. */
  readonly nodes: number;
  readonly launcher?: string;
  /** Called for every kill. */
  readonly say?: (line: string) => void;
}

export async function runKillCycles(options: KillCyclesOptions): Promise<LoadReport> {
  const nodes = Array.from({ length: options.nodes }, (_, i) => i + 1);
  const program = options.launcher === undefined ? {} : { launcher: options.launcher };
  await using cluster = await ServingTogether.prepare(nodes);
  await Promise.all(nodes.map((node) => cluster.run(node, {}, program)));
  await using load = await CheckedLoad.start(cluster.addresses, options.seed);
  for (let cycle = 0; cycle < options.cycles; cycle++) {
    const node = (cycle % options.nodes) + 1;
    await load.goesOn();
    await cluster.end(node, 'SIGKILL');
    if (options.nodes > 1) await load.goesOn(); // the others have taken over
    await cluster.run(node, {}, program);
    options.say?.(`kill ${cycle + 1}, of node ${node}: ${load.acknowledged} acknowledged so far`);
  }
  return await load.end(); // before both are disposed of
}
