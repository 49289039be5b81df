// A broker that gives its clients to the others.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import type { ServingTogether } from '../src/engine-api/engine-contract.js';
import { TestBroker } from '../src/testing/index.js';

const DRAIN = { delayMs: 0, overMs: 1_000 };

let broker: TestBroker;
/** What this one, on node 1, knows of the others. */
let cluster: ServingTogether;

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

it('A drain goes on behind a moment in which the other broker was not heard', async () => {
  const drained = broker.broker.drain(DRAIN);
  cluster = { ...cluster, silent: [2] };
  await pass(100);
  cluster = { ...cluster, silent: [] };
  await pass(500);
  await drained;
  expect(broker.broker.connectionCount).toBe(0);
});

it('A broker that was drained while others took its clients goes on with the rest when it is asked again', async () => {
  const first = broker.broker.drain(DRAIN);
  cluster = { ...cluster, drained: [2] };
  await pass(100);
  await first;
  expect(broker.broker.connectionCount).toBeGreaterThan(0);
  cluster = { ...cluster, drained: [] };
  const second = broker.broker.drain({ ...DRAIN, delayMs: 60_000 }); // its ports are closed: nobody waits for that
  await pass(500);
  await second;
  expect(broker.broker.connectionCount).toBe(0);
});

it('A broker that is to serve again keeps its clients, whoever asks it to be drained meanwhile', async () => {
  const first = broker.broker.drain({ ...DRAIN, overMs: 10_000 });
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
