// Starts a broker instance on a node, and registers its addresses, health checks and files. A server and an application
// differ only in the options, and in what they add around the broker.

import type { BrokerOptions } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { ProcessStats } from '@robustmq/mqtt-broker/processes';
import type { CheckResult } from '@robustmq/node-runtime';
import { plural } from '@robustmq/stdx/internal/wording';
import { impairmentOf } from '../../health/degraded-broker-check.js';
import type { ServingBroker } from '../../node/broker-instance.js';
import type { Node } from '../../node/node.js';
import { cachedReplicaCounter } from '../../status/actual-replica-count.js';
import type { BrokerRoleDeps } from './broker-restart-loop.js';
import { addClusterControls } from './cluster-controls.js';
import { type ClaimedBrokerDeps, startClaimedBroker } from './fenced-broker-start.js';
import { reportQuotas, reportSizeLimit } from './limit-reports.js';

interface BrokerPlan {
  readonly options: BrokerOptions;
  readonly deps: Pick<
    ClaimedBrokerDeps,
    | 'hooks'
    | 'refusalLogLevel'
    | 'socketCapacity'
    | 'openListener'
    | 'onClosed'
    | 'beforeListening'
    | 'accessDifferences'
  >;
  /** Runs when the listeners are open, before the node reports that it serves. It records the addresses. */
  readonly onListening: (broker: RunningBroker) => Promise<Pick<ServingBroker, 'settings' | 'processes'>>;
  readonly onServing: (broker: RunningBroker) => Promise<void>;
}

/** Resolves when sessions are recovered and the listeners are open. If it rejects, the broker is closed. */
export async function startNodeBroker(
  node: Node,
  { instance, claim, meta, storages, cluster }: BrokerRoleDeps,
  plan: BrokerPlan,
  signal: AbortSignal,
): Promise<AsyncDisposable> {
  const { clock, steps, memory } = node;
  const { checks } = instance;
  const deps = {
    claim,
    isImpaired: impairmentOf(node),
    memoryPressure: cluster.memoryAlarms.pressure,
    memoryLimitBytes: memory?.limitBytes,
    steps,
    onProgress: steps.progress,
    storage: storages.storage,
    storages: storages.others,
    meta: meta.client,
    sessions: meta.clientOf('mqtt'),
    clock,
    prng: instance.prng.fork('broker'),
    logger: node.log.child({ part: 'broker' }),
    metrics: instance.metrics,
    willsUntilMs: () => (claim.lost.aborted ? Number.NEGATIVE_INFINITY : willsUntilMs(node)),
    ...plan.deps,
  };
  const broker = await startClaimedBroker(plan.options, deps, signal);
  try {
    signal.throwIfAborted();
    const serving = await plan.onListening(broker);
    const isInJournal = node.config.storage.type === 'journal';
    const replicas = isInJournal ? cachedReplicaCounter(meta.client, clock) : async () => undefined;
    const erasureDelays = async () => (await deps.storage.checkErasure([])).delayedNodes;
    instance.serving = { ...serving, broker, startedMs: clock.wallTime(), replicas, erasureDelays };
    instance.reloadable.push({ renew: () => broker.settings.reloadFiles(), files: () => broker.files });
    checks.bind('listeners', () => healthOf(broker, node, plan.options, serving.processes?.stats));
    checks.bind('quotas', () => reportQuotas(broker, node));
    checks.bind('retention', reportSizeLimit(node, broker, meta.client));
    checks.bind('compaction', () => checkCompaction(broker.stats.compaction));
    checks.bind('wills', () => checkWills(broker.stats.willsUnstored));
    await plan.onServing(broker);
  } catch (error) {
    // The next instance needs the ports, and may have started already.
    instance.serving = undefined;
    await broker.close();
    throw error;
  }
  return claim.join ? addClusterControls(node, instance, broker) : broker;
}

/**
 * The fraction of the shutdown deadline for publishing stored wills. The remaining wills are published by the next
 * start or by another node, and the remaining time is for the final writes.
 */
const WILLS_FRACTION = 0.5;

/** Returns the time after which a stopping broker publishes no more wills. Infinite unless it is stopping. */
function willsUntilMs({ config, facts }: Pick<Node, 'config' | 'facts'>): number {
  return (facts.stoppingSinceMs ?? Number.POSITIVE_INFINITY) + config.shutdown.deadline_ms * WILLS_FRACTION;
}

const MEMORY_FULL =
  'resident memory is near the limit, so this node turns new connections away. Add memory or nodes; see docs/sizing.md';

function healthOf(
  broker: RunningBroker,
  { app, memory }: Pick<Node, 'app' | 'memory'>,
  { listeners = [] }: BrokerOptions,
  processes: readonly ProcessStats[] = [],
): CheckResult {
  const missing = processes.filter(({ state }) => state === 'starts').map(({ name }) => name);
  if (missing.length > 0 && missing.length === processes.length)
    return { ok: false, reason: 'no listener process is accepting clients' };
  if (broker.addresses.length === 0 && listeners.length > 0) return { ok: false, reason: 'no listener is open' };
  const losses = broker.stats.lossesUnconfirmed;
  const dataLoss = losses === 0 ? [] : [`DATA_LOSS: ${losses} unconfirmed losses: ${app.name} losses list`];
  const problems = [...broker.accessProblems, ...(memory?.refusesConnections ? [MEMORY_FULL] : [])];
  const detail = [...problems, ...dataLoss].join('; ');
  // The node stays ready, because its peers depend on the same services, and may be full too.
  if (problems.length > 0) return { ok: true, degraded: true, detail };
  if (losses > 0) return { ok: true, detail };
  return missing.length === 0 ? { ok: true } : { ok: true, detail: `being replaced: ${missing.join(', ')}` };
}

function checkWills(unstored = 0): CheckResult {
  if (unstored === 0) return { ok: true };
  const wills = plural(unstored, 'will is', 'wills are');
  const detail = `${wills} only in memory, and can be lost in a crash or a restart, because the metadata disk is full: free some space`;
  return { ok: true, degraded: true, detail };
}

function checkCompaction({ blockedBy }: RunningBroker['stats']['compaction'] = {}): CheckResult {
  if (blockedBy === undefined) return { ok: true };
  return { ok: true, detail: `compaction is blocked, so delivered messages stay on disk: ${blockedBy}` };
}
