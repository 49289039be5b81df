// The faults of a cluster with split roles. When a fault returns, all nodes run again.

import { ALL_NODES, BROKER_NODES, type SplitSite } from './split-cluster.js';

export type SplitFaultName = keyof typeof SPLIT_FAULTS;

const restartAfter =
  (signal: NodeJS.Signals) =>
  async ({ cluster, prng, progress }: SplitSite): Promise<void> => {
    const victim = prng.pick(ALL_NODES);
    await cluster.stop([victim], signal);
    await progress();
    await cluster.start([victim]);
  };

export const SPLIT_FAULTS = {
  kill: restartAfter('SIGKILL'),
  shutdown: restartAfter('SIGTERM'),
  // The clients of a paused broker would wait for their keep alive.
  pause: async ({ cluster, prng, progress }) => {
    const victim = cluster.running.get(prng.pick(ALL_NODES.filter((node) => !BROKER_NODES.includes(node))));
    victim?.signal('SIGSTOP');
    await progress().finally(() => victim?.signal('SIGCONT'));
  },
} as const satisfies Readonly<Record<string, (site: SplitSite) => Promise<void>>>;
