// Starts a broker instance with the options of an application instead of the node's settings.

import type { BrokerOptions, RunningBroker, StartBrokerDeps } from '@robustmq/mqtt-broker';
import { formatAddress, RuntimeError } from '@robustmq/node-runtime';
import { onAbort } from '@robustmq/stdx/on-abort';
import { impairmentOf } from '../health/degraded-broker-check.js';
import type { Node } from '../node/node.js';
import { readActiveSettings } from '../settings/stored-settings.js';
import type { BrokerRoleDeps } from '../start/broker-restart-loop.js';
import { addClusterControls } from '../start/cluster-controls.js';
import { startClaimedBroker } from '../start/fenced-broker-start.js';
import { cachedReplicaCounter } from '../status/actual-replica-count.js';

/** The application's side of a node. Each rejoin creates a new broker, so each method is called many times. */
export interface EmbeddedBrokerHost extends Required<Pick<StartBrokerDeps, 'hooks' | 'refusalLogLevel'>> {
  brokerOptions(): BrokerOptions;
  /** Called before the broker opens its listeners. */
  prepare(broker: RunningBroker): void;
  /** Called when the broker serves clients. `stopped` aborts when it is evicted, has failed or has closed. */
  onServing(broker: RunningBroker, stopped: AbortSignal): void;
}

export async function startEmbeddedBroker(
  host: EmbeddedBrokerHost,
  node: Node,
  { instance, claim, meta, storages }: BrokerRoleDeps,
  signal: AbortSignal,
): Promise<AsyncDisposable> {
  const { clock, steps, context } = node;
  const { current } = await readActiveSettings(meta.client, signal);
  if (current !== undefined)
    throw new RuntimeError(
      'CONFIG_INVALID',
      `this cluster has a stored configuration (revision ${current.revision}), which an embedded broker would not follow. Run \`robust-server config release\` on one of its servers`,
    );
  const deps = {
    claim,
    isImpaired: impairmentOf(node),
    memoryPressure: node.facts.memoryAlarms?.pressure,
    steps,
    onProgress: steps.progress,
    timestampSource: 'several machines',
    storage: storages.storage,
    meta: meta.client,
    sessions: meta.clientOf('mqtt'),
    clock,
    prng: instance.prng.fork('broker'),
    logger: node.log.child({ part: 'broker' }),
    hooks: host.hooks,
    refusalLogLevel: host.refusalLogLevel,
    metrics: instance.metrics,
    beforeListening: async (opened: RunningBroker) => {
      signal.throwIfAborted(); // the next instance may have started already
      host.prepare(opened);
    },
  } as const;
  const broker = await startClaimedBroker(host.brokerOptions(), deps, signal);
  if (signal.aborted) return broker; // the abandoned step closes it
  for (const address of broker.addresses)
    instance.addresses.set(address.kind === 'tcp' ? 'mqtt' : address.kind, formatAddress(address));
  instance.serving = {
    broker,
    startedMs: clock.wallTime(),
    exampleCommands: [],
    processes: undefined,
    replicas: cachedReplicaCounter(meta.client, clock),
  };
  instance.checks.bind('listeners', () => ({ ok: true }));
  const closable = claim.join ? addClusterControls(node, instance, broker) : broker;
  const stopped = new AbortController();
  onAbort(claim.lost, () => stopped.abort());
  host.onServing(broker, stopped.signal);
  return {
    [Symbol.asyncDispose]: async () => {
      // Only a graceful shutdown lets calls in flight finish.
      if (context.stopSignal.reason?.kind !== 'signal') stopped.abort();
      await closable[Symbol.asyncDispose]().finally(() => stopped.abort());
    },
  };
}
