import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { backpressureKinds } from '../limits/backpressure-gate.js';
import type { BrokerState, ListedBroker, Unreachability } from './broker-list.js';
import { PeerConnectionPool } from './peer-connection-pool.js';

const nothing = () => {};
const listed = (epoch: number, state: BrokerState): ListedBroker => {
  return { node: epoch, epoch, state, address: `node${epoch}:7000`, unheard: new Map() };
};

/** Creates a PeerConnectionPool whose peers never respond. */
function peersOf(
  clock: ManualClock,
  onCheck: (unheard: ReadonlyMap<number, Unreachability>) => void = nothing,
  dial = (): Promise<'refused'> => new Promise(nothing),
): PeerConnectionPool {
  return new PeerConnectionPool({
    clock,
    logger: nullLogger,
    secret: 'x',
    self: { cluster: 'c', node: 1, epoch: 1 },
    tickets: { highest: 0 },
    network: { dial },
    unconfirmedBytesMax: 10_000,
    localSessions: () => 0,
    isImpaired: () => false,
    backlogs: backpressureKinds(clock),
    onDropped: nothing,
    onFrame: nothing,
    onPeerJoined: nothing,
    onPeerLeft: nothing,
    onCheck,
  });
}

it('a broker times out after a minute while it joins, and after 15 s once it serves', async () => {
  const clock = new ManualClock();
  let found: ReadonlyMap<number, Unreachability> = new Map();
  const peers = peersOf(clock, (unheard) => {
    found = unheard;
  });
  peers.monitor();
  peers.follow([listed(2, 'joining'), listed(3, 'joining')]);
  await clock.advanceAndSettle(40_000);
  expect([...found]).toEqual([]);
  expect(peers.isIsolated).toBe(true); // this broker may still be partitioned
  peers.follow([listed(2, 'serving'), listed(3, 'joining')]);
  await clock.advanceAndSettle(14_000);
  expect([...found]).toEqual([]);
  await clock.advanceAndSettle(1_500);
  expect([...found]).toEqual([[2, 'silent']]);
  await clock.advanceAndSettle(5_000);
  expect([...found.keys()]).toEqual([2, 3]);
  peers.close();
});

it('a closed port is reported without waiting for the next check', async () => {
  const clock = new ManualClock();
  const found: Unreachability[] = [];
  const peers = peersOf(
    clock,
    (unheard) => found.push(...unheard.values()),
    () => Promise.resolve('refused'),
  );
  peers.monitor();
  peers.follow([listed(2, 'serving')]);
  await clock.advanceAndSettle(0);
  expect(found).toEqual(['refused']);
  peers.close();
});

it('a broker whose peers have all left may be partitioned; a broker that never had peers is not', () => {
  const peers = peersOf(new ManualClock());
  peers.follow([]);
  expect(peers.isIsolated).toBe(false);
  peers.follow([listed(2, 'serving')]);
  peers.follow([]);
  expect([peers.size, peers.isIsolated]).toEqual([0, true]);
  peers.close();
});
