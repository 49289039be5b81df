// Runs before each test file of jest.peers.config.mjs: every TestBroker gets two idle peers.

import { ManualClock } from '@robustmq/stdx/clock';
import { milliseconds } from '@robustmq/stdx/duration';
import { HEARTBEAT_MS } from '../../../src/cluster/peer-connection.js';
import { startBroker } from '../../../src/composition-root/start-broker.js';
import { starter, TestBroker } from '../../../src/testing/test-broker.js';
import { peersAreBusy, startBesidePeers } from './idle-peers.js';

starter.start = (options, deps) =>
  startBesidePeers(options, deps, (cluster) => startBroker(options, { ...deps, cluster }));

const { idle } = TestBroker.prototype;
TestBroker.prototype.idle = async function (this: TestBroker) {
  // Twice, because a peer's response and the reads that follow take more iterations than a standalone broker needs.
  do await idle.call(this).then(() => idle.call(this));
  while (peersAreBusy());
};

/** The heartbeats of three brokers cost about 10 s of CPU for each hour on the test clock. */
const MINUTES_MAX = 20;
const passedMs = new WeakMap<ManualClock, number>();

const { advanceAndSettle } = ManualClock.prototype;
ManualClock.prototype.advanceAndSettle = async function (this: ManualClock, by) {
  const totalMs = (passedMs.get(this) ?? 0) + milliseconds(by);
  if (totalMs > MINUTES_MAX * 60_000)
    throw new RangeError(`more than ${MINUTES_MAX} minutes pass: end the name of the test with [alone: hours pass]`);
  passedMs.set(this, totalMs);
  // Each step adds event-loop iterations. With only one for each timer, a heartbeat's round trip would take seconds.
  let leftMs = milliseconds(by);
  for (; leftMs > HEARTBEAT_MS; leftMs -= HEARTBEAT_MS) await advanceAndSettle.call(this, HEARTBEAT_MS);
  await advanceAndSettle.call(this, leftMs);
};
