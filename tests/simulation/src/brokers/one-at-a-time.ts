// A server with mqtt.cluster.brokers = one: one broker serves, and any others stand by.

import { BrokerClaim, startClaimedBroker } from '@robustmq/roles/testing';
import { aborted, type BrokerLife, MQTT_PORT } from './broker-program.js';

/** Small values, so that a simulated minute covers what takes a real server days. */
const OPTIONS = {
  sysIntervalMs: 0,
  engine: {
    watch: [], // silent topics have their own simulation
    sessionLogEntriesMax: 100,
    trimIntervalMs: 2_000,
    cursorCommitIntervalMs: 500,
    inflightMax: 16,
    retainedPageMessages: 2,
  },
} as const;

export function optionsOf({ checkpoints, rewinder, shards, node, overrides, queues = {} }: BrokerLife) {
  const streams = rewinder?.streams ?? [];
  return {
    ...OPTIONS,
    ...overrides?.options,
    engine: {
      ...OPTIONS.engine,
      queues,
      streams,
      publisherShards: shards?.of(node) ?? 1,
      indexCheckpointBytes: checkpoints ? 1 : 0,
      ...overrides?.options.engine,
    },
  };
}

/** Runs the broker as a server does, but without its configuration. */
export async function oneAtATime(life: BrokerLife): Promise<void> {
  const { node, process, clock, prng, logger, storage, meta } = life;
  const never = new AbortController().signal;
  const claim = await BrokerClaim.take(
    { node, dataDirectoryId: `disk-${node}`, at: { grpc: `machine-${node}`, process }, hasLocalMessages: false },
    { meta, sessions: meta, clock, log: logger, probe: (holder) => life.ask(holder.process) },
    never,
  );
  const steps = { note: () => {} };
  const deps = { claim, steps, storage, meta, sessions: meta, clock, prng, logger, ...life.overrides?.deps };
  if (claim.lost.aborted) return;
  const broker = await startClaimedBroker(optionsOf(life), deps, claim.lost);
  life.shards?.onStarted(life, broker);
  life.rewinder?.onStarted(life, broker);
  life.overrides?.onStarted(broker);
  life.listen(MQTT_PORT, (transport) => broker.accept(transport));
  await Promise.race([aborted(claim.lost), aborted(life.stop)]);
  if (claim.lost.aborted) return;
  await broker.close();
  await claim[Symbol.asyncDispose]();
}
