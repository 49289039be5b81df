// Checks the order in which subscribers get messages and workers finish jobs. It runs on the machines of
// the ledger, with lagging feeds, restarts and faults, but without anything that discards messages.

import type { Prng } from '@robustmq/stdx/prng';
import { RESTART_MS } from '../brokers/sim-node.js';
import { drawFeatures, type Feature } from '../ledger/features.js';
import { type LedgerReport, type RunOptions, type Script, simulateDeployment } from '../ledger/ledger-simulation.js';
import type { QueueDeps } from '../ledger/queue-clients.js';
import { checkQuotaCounts } from '../ledger/quota-counts.js';
import { checkDeadLetterIds } from './dead-letter-ids.js';
import { KeyedJobs } from './keyed-jobs.js';
import { checkLateAcknowledgements } from './late-acknowledgements.js';
import { checkNewSubscriptions } from './new-subscriptions.js';
import { checkRefusedBursts } from './refused-bursts.js';
import { checkReplacedFilters } from './replaced-filters.js';
import { checkRetainedPositions } from './retained-positions.js';
import { checkRetainedProgress } from './retained-progress.js';

const FEATURES: readonly Feature[] = [
  'journal',
  'checkpoints',
  'pages',
  'batched session writes',
  'compaction',
  'streams',
  'more shards',
  'faults',
];

export const ORDER: Script = {
  drawFeatures: (prng, serving) => new Set([...drawFeatures(prng, serving)].filter((one) => FEATURES.includes(one))),
  play,
};

export const simulateOrder = (options: RunOptions): Promise<LedgerReport> => simulateDeployment(options, ORDER);

async function play(deps: Omit<QueueDeps, 'prng'>, prng: Prng, seconds: number): Promise<void> {
  const { deployment, features, world, pause, count } = deps;
  if (features.has('more shards')) deployment.settings.shards = 3;
  deployment.delayFeeds(prng.pick([0, 5, 50, 100]));
  deployment.switchOn();
  const jobs = new KeyedJobs({ ...deps, prng: prng.fork('jobs') });
  await jobs.start();
  const endMs = world.nowMs + seconds * 1000;
  const isOver = () => world.nowMs >= endMs;
  const interrupt = async () => {
    deployment.startFaults();
    while (!isOver()) {
      await pause(prng.between(1_000, 6_000));
      const [node, how] = [prng.pick(deployment.brokers), prng.pick(['stop', 'process', 'power'] as const)];
      count(how === 'stop' ? 'restarts' : 'kills');
      if (how === 'stop') node.stop();
      else node.end(how, RESTART_MS);
    }
    deployment.stopFaults();
  };
  await Promise.all([
    interrupt(),
    jobs.publish(isOver),
    checkNewSubscriptions({ ...deps, prng: prng.fork('subscriptions') }, isOver),
    checkReplacedFilters({ ...deps, prng: prng.fork('filters') }, isOver),
    checkLateAcknowledgements({ ...deps, prng: prng.fork('late') }, isOver),
    checkRetainedPositions({ ...deps, prng: prng.fork('retained') }, isOver),
    checkRetainedProgress({ ...deps, prng: prng.fork('progress') }, isOver),
    checkDeadLetterIds({ ...deps, prng: prng.fork('ids') }, isOver),
    checkRefusedBursts({ ...deps, prng: prng.fork('bursts') }, isOver),
  ]);
  await jobs.check();
  await checkQuotaCounts(deps);
}
