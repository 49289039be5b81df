// Brokers, the journal and backups with a random subset of all features. One seed decides everything.
//
//   chaos    queues are used and changed (workload.ts), while the operator acts (operator.ts) and faults are injected.
//            In some seeds, messages are erased meanwhile (erasures.ts)
//   clocks   in some seeds, the same goes on with wrong clocks (wrong-clocks.ts)
//   healing  faults stop, and every consumer fetches what is still queued
//   verdict  each queue is balanced against the records of discards (ledger.ts)

import { SimWorld } from '@robustmq/meta-raft/testing';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { Serving } from '../brokers/broker-program.js';
import { type BrokerSimulationOptions, type BrokerSimulationReport, describe } from '../brokers/broker-simulation.js';
import { SimNetwork } from '../brokers/sim-network.js';
import type { Deployment } from './deployment.js';
import { FILES_DELETED_MS } from './erasure-oracle.js';
import { Erasures } from './erasures.js';
import {
  CLOCK_FEATURES,
  CLOCK_SEEDS,
  drawFeatures,
  ERASURE_SEEDS,
  type Feature,
  PARALLEL_FEATURES,
  QUOTA_SEEDS,
  type Run,
  withErasure,
} from './features.js';
import { Ledger, RECORDED_MS } from './ledger.js';
import { ModelDeployment } from './model-deployment.js';
import { Operator } from './operator.js';
import { checkQuotaCounts } from './quota-counts.js';
import { Workload } from './workload.js';
import { WrongClocks } from './wrong-clocks.js';

export interface LedgerReport
  extends Pick<BrokerSimulationReport, 'seed' | 'trace' | 'violation' | 'simulatedMs' | 'faults'> {
  readonly serving: Serving;
  readonly features: readonly Feature[];
  /** How often each action ran, and the numbers of messages. */
  readonly calls: Readonly<Record<string, number>>;
}

const SERVINGS: readonly Serving[] = ['alone', 'alone', 'embedded', 'together', 'together', 'one at a time'];
/** From this seed on, several brokers dispatch the declared queues. */
const PARALLEL_FROM_SEED = 9_000_000;
/** Peers take over from a lost machine, and a group without members is deleted, within this time. */
const SETTLED_MS = 12_000;
/** A run that takes this many times its duration is stuck. */
const STUCK_FACTOR = 30;
/** What the wrong clocks or the erasures add to that duration. */
const ADDED_MS = 30_000;

export type RunOptions = Omit<BrokerSimulationOptions, 'serving'>;

/** What a run does with its machines. */
export interface Script {
  readonly drawFeatures: typeof drawFeatures;
  readonly play: typeof play;
}

export const LEDGER: Script = { drawFeatures, play };

export const simulateLedger = (options: RunOptions): Promise<LedgerReport> => simulateDeployment(options, LEDGER);

/** Runs on the model of the machines. Resolves with the report whatever happened. Never run two at once in a process. */
export async function simulateDeployment(
  { seed, seconds, timing, story }: RunOptions,
  script: Script,
): Promise<LedgerReport> {
  const prng = createPrng(seed);
  const world = new SimWorld();
  const isParallel = seed >= PARALLEL_FROM_SEED;
  const serving = isParallel ? 'together' : prng.fork('serving').pick(SERVINGS);
  const isIn = ({ from, to }: { readonly from: number; readonly to: number }) => seed >= from && seed < to;
  const drawn = script.drawFeatures(prng.fork('features'), serving);
  const erases = isIn(ERASURE_SEEDS) && script === LEDGER;
  const features = new Set([
    ...(erases ? withErasure(drawn) : drawn),
    ...(isParallel ? PARALLEL_FEATURES : []),
    ...(isIn(CLOCK_SEEDS) && script === LEDGER && !erases ? CLOCK_FEATURES : []),
    ...(isIn(QUOTA_SEEDS) ? (['quotas'] as const) : []),
  ]);
  if (seed >= CLOCK_SEEDS.to) features.delete('clock faults');
  const calls: Record<string, number> = {};
  let violation: string | undefined;
  const run: Run = {
    world,
    network: new SimNetwork(world, prng.fork(`network${timing || ''}`)),
    serving,
    features,
    pause: (ms) => world.passed(ms, { source: 'script' }),
    say: (who, text) => story?.(`${(world.nowMs / 1000).toFixed(3).padStart(8)} ${who.padEnd(8)} ${text}`),
    count: (name, amount = 1) => {
      calls[name] = (calls[name] ?? 0) + amount;
    },
    violate: (what) => {
      run.say('VERDICT', describe(what));
      violation ??= describe(what);
    },
  };
  run.say('seed', `${serving}: ${[...features].join(', ')}`);
  const ledger = new Ledger({ hasPeers: serving === 'together' });
  const deployment = new ModelDeployment({ run, ledger, prng: prng.fork('deployment') });
  let isOver = false;
  void script.play({ ...run, deployment, ledger }, prng, seconds).then(() => (isOver = true), run.violate);
  const durationMs = Math.max(SETTLED_MS, seconds * 1000) + (features.has('clock faults') || erases ? ADDED_MS : 0);
  while (!isOver && violation === undefined) {
    await world.runUntil(world.nowMs + 500).catch(run.violate);
    if (world.nowMs > STUCK_FACTOR * durationMs + (erases ? FILES_DELETED_MS : 0))
      run.violate('clients or commands are not served');
  }
  const { trace, nowMs: simulatedMs } = world;
  return {
    seed,
    trace,
    violation,
    simulatedMs,
    serving,
    features: [...features],
    faults: deployment.faults,
    calls: { ...calls, ...ledger.counts },
  };
}

async function play(
  deps: Run & { readonly deployment: Deployment; readonly ledger: Ledger },
  prng: Prng,
  seconds: number,
): Promise<void> {
  const { deployment, features, ledger, pause, say, violate } = deps;
  const workload = new Workload({ ...deps, prng: prng.fork('workload') });
  const operator = new Operator({ ...deps, workload, prng: prng.fork('operator') });
  deployment.switchOn();
  deployment.startFaults();
  const used = workload.run().catch(violate);
  const erasures = features.has('erasure') ? new Erasures({ ...deps, prng: prng.fork('erasures') }) : undefined;
  const erasing = erasures?.run().catch(violate);
  await operator.run(seconds * 1000);
  if (erasing) await erasing;
  const clocks = features.has('clock faults')
    ? new WrongClocks({ ...deps, workload, prng: prng.fork('clocks') })
    : undefined;
  await clocks?.run();

  say('operator', 'heals');
  deployment.stopFaults();
  workload.stop();
  await used;
  await clocks?.finish();
  do await pause(RECORDED_MS);
  while (deployment.isImpaired);
  await workload.drain();
  await pause(SETTLED_MS);

  await checkQuotaCounts(deps);
  for (const violation of ledger.check(await deployment.deletions())) violate(violation);
  await erasures?.oracle.checkEnd();
}
