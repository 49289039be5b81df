// Two brokers without clients that run alongside the broker under test, on its storage and metadata. They start after
// it and stop with it, so a test that restarts or kills its broker does that to a cluster of three.

import type { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { BrokerOptions } from '../../../src/api/options/options.js';
import { BROKER_KEYS } from '../../../src/cluster/broker-list.js';
import { type BrokerClusterOptions, ClusterFacade } from '../../../src/cluster/cluster-facade.js';
import { type StartBrokerDeps, startBroker } from '../../../src/composition-root/start-broker.js';
import type { SessionEngine } from '../../../src/engine/contract/engine-contract.js';
import { type EngineOptions, resolveEngineOptions } from '../../../src/engine/contract/engine-options.js';
import { LimitViolationReporter } from '../../../src/limits/limit-violation-reporter.js';
import type { ClientTransport } from '../../../src/network/transport/transport.js';
import type { RunningBroker } from '../../../src/running-broker.js';
import { ReplacedBrokerCheck } from '../../../src/storage/metadata/replaced-broker-check.js';
import { transportPair } from '../../../src/testing/transport-pair.js';
import { createTestEngine } from '../create-test-engine.js';

/** Set by jest.peers.config.mjs. */
export const BESIDE_PEERS = process.env['BESIDE_PEERS'] === 'yes';

const PEER_NODES = [2, 3];
/** Iterations without progress after which a starting or closing broker is assumed to be waiting for a timer. */
const QUIET_TURNS = 16;
const TIMERS_MAX = 10_000;

type Shared = Pick<StartBrokerDeps, 'storage' | 'storages' | 'meta'> & { readonly clock: ManualClock };

interface Closable {
  close(): Promise<void>;
}

let framesInFlight = 0;

/** Whether any broker of this test file has sent a frame to another one that has not arrived. */
export const peersAreBusy = (): boolean => framesInFlight > 0;

/** Starts the broker under test as node 1, then its peers. Closing it closes them. */
export async function startBesidePeers<T extends Closable>(
  options: BrokerOptions,
  shared: Shared,
  start: (cluster: BrokerClusterOptions) => Promise<T>,
): Promise<T> {
  const { storage, storages = {}, meta, clock } = shared;
  // Tests supply single-writer storages. No claim is needed, because crash-simulating-stores.ts stops the writes of a
  // killed broker.
  for (const one of [storage, ...Object.values(storages)]) {
    Object.assign(one, { claim: async () => {}, fence: async () => {} });
    Object.assign(one.capabilities, { manyWriters: true });
  }
  // As if the leases of a killed cluster had expired.
  for (const { lease } of (await meta.range({ prefix: BROKER_KEYS.brokers })).kvs)
    if (lease !== undefined) await meta.revokeLease(lease);
  const placeOf = network(clock);
  const tested = await whileTimePasses(clock, start(placeOf(1)));
  const peerOptions = { ...options, listeners: [], sysIntervalMs: 0 };
  const starting = PEER_NODES.map((node) =>
    startBroker(peerOptions, { storage, storages, meta, clock, cluster: placeOf(node) }),
  );
  const peers: readonly RunningBroker[] = await whileTimePasses(clock, Promise.all(starting));
  const close = tested.close.bind(tested);
  tested.close = async () => {
    await Promise.all([close(), ...peers.map((peer) => peer.close())]);
  };
  return tested;
}

export function engineBesidePeers(options: EngineOptions, shared: Shared): Promise<SessionEngine> {
  const { storage, meta, clock } = shared;
  return startBesidePeers({ engine: options }, shared, (place) => {
    const limitReporter = new LimitViolationReporter(clock, nullLogger);
    const cluster = new ClusterFacade(place, {
      meta,
      sessionMeta: meta,
      storages: [storage],
      clock,
      logger: nullLogger,
      limitReporter,
    });
    const ownership = new ReplacedBrokerCheck(
      clock,
      () => cluster.certainUntilMs,
      () => cluster.certainUntilWallMs,
    );
    return createTestEngine(resolveEngineOptions(options), { ...shared, cluster, ownership });
  });
}

function network(clock: ManualClock): (node: number) => BrokerClusterOptions {
  const ports = new Map<string, (transport: ClientTransport) => void>();
  const later = (deliver: () => void) => {
    framesInFlight++;
    clock.setImmediate(() => {
      framesInFlight--;
      deliver();
    });
  };
  const dial = async (address: string) => {
    const accept = ports.get(address);
    if (accept === undefined) return 'refused';
    const [near, far] = transportPair(later);
    accept(far);
    return near;
  };
  return (node) => ({
    clusterName: 'test',
    nodeId: node,
    address: `node${node}`,
    secret: '',
    unconfirmedBytesMax: 1 << 24,
    network: { onTransport: (accept) => ports.set(`node${node}`, accept), dial },
    onLost: () => {},
  });
}

/** Advances the clock no further than the task needs. */
export async function whileTimePasses<T>(clock: ManualClock, task: Promise<T>): Promise<T> {
  let isSettled = false;
  const settled = () => {
    isSettled = true;
  };
  task.then(settled, settled);
  for (let timers = 0; timers < TIMERS_MAX; timers++) {
    for (let quiet = 0; quiet < QUIET_TURNS && !isSettled; quiet = peersAreBusy() ? 0 : quiet + 1)
      await new Promise<void>((resolve) => clock.setImmediate(resolve));
    if (isSettled) return await task;
    // Without a timer, the task is reading a file, and may need one afterwards.
    if (clock.nextDueMs !== undefined) clock.advance(clock.nextDueMs - clock.now());
  }
  throw new Error(`a broker has neither started nor closed after ${TIMERS_MAX} timers`);
}
