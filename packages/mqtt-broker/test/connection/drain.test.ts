// A broker drains its clients to its peers.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import type { BrokerClusterStatus } from '../../src/engine/contract/engine-contract.js';
import { TestBroker } from '../../src/testing/index.js';

const DRAIN = { delayMs: 0, durationMs: 1_000 };

let broker: TestBroker;
/** The cluster view of this broker, which is node 1. */
let cluster: BrokerClusterStatus;

beforeEach(async () => {
  broker = await TestBroker.start({ listeners: [{ kind: 'tcp', host: '127.0.0.1', port: 0 }] });
  cluster = { here: 1, nodes: [1, 2], silent: [], drained: [] };
  jest.spyOn(broker.broker, 'cluster', 'get').mockImplementation(() => cluster);
  for (let n = 0; n < 20; n++) await broker.connect();
});
afterEach(() => broker.close());

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 50) await broker.advance(50);
}

it('A drain continues after the peer was briefly unreachable', async () => {
  const drained = broker.broker.drain(DRAIN);
  cluster = { ...cluster, silent: [2] };
  await pass(100);
  cluster = { ...cluster, silent: [] };
  await pass(500);
  await drained;
  expect(broker.broker.connectionCount).toBe(0);
});

it('A repeated drain continues with the clients that remain after peers stopped accepting them', async () => {
  const first = broker.broker.drain(DRAIN);
  cluster = { ...cluster, drained: [2] };
  await pass(100);
  await first;
  expect(broker.broker.connectionCount).toBeGreaterThan(0);
  cluster = { ...cluster, drained: [] };
  const second = broker.broker.drain({ ...DRAIN, delayMs: 60_000 }); // closes its ports; not awaited
  await pass(500);
  await second;
  expect(broker.broker.connectionCount).toBe(0);
});

it('A broker whose drain is being cancelled keeps its clients, even if another drain is requested meanwhile', async () => {
  const first = broker.broker.drain({ ...DRAIN, durationMs: 10_000 });
  const serves = broker.broker.serve();
  const second = broker.broker.drain(DRAIN);
  await serves;
  await pass(50);
  const left = broker.broker.connectionCount;
  await pass(500);
  await Promise.all([first, second]);
  expect([left > 0, broker.broker.connectionCount]).toEqual([true, left]);
  await broker.connect();
});
