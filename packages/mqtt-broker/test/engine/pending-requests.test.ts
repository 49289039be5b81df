// SUBSCRIBE and UNSUBSCRIBE requests that wait for the metadata.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { NODE_FILTERS_MAX } from '../../src/engine/subscribe/pending-requests.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

let broker: TestBroker;
let meta: MemoryMeta;
const logger = { ...nullLogger, error: jest.fn(), warn: jest.fn() };

beforeEach(async () => {
  jest.clearAllMocks();
  meta = createMemoryMeta();
  broker = await TestBroker.start({ meta, logger });
});
afterEach(() => broker.close());

const connect = (clientId: string): Promise<TestClient> =>
  broker.connect({ clientId, cleanStart: false, keepAlive: 0, properties: { sessionExpiryInterval: 100 } });

/** Returns a function that lets the writes continue. */
function holdWrites(): () => void {
  const { transact } = meta;
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  meta.transact = (...given) => released.then(() => transact.apply(meta, given));
  return release;
}

const filtersOf = (name: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${name}/${i}`);

it('each connection has one request while the node is at its limit, and all are granted later', async () => {
  const fleet = await Promise.all(filtersOf('device', NODE_FILTERS_MAX / 512).map(connect));
  const [late, clean] = [await connect('late'), await broker.connect()];
  const release = holdWrites();
  const subacks = fleet.map((device, i) => device.subscribe(filtersOf(`device/${i}`, 512)));
  await broker.idle();
  subacks.push(...filtersOf('late', 25).map((filter) => late.subscribe(filter)));
  await broker.idle();
  expect(broker.broker.stats.subscriptions).toBe(NODE_FILTERS_MAX + 1);
  const ofClean = await Promise.all(filtersOf('clean', 3).map((filter) => clean.subscribe(filter)));
  expect(ofClean.flatMap(({ reasonCodes }) => reasonCodes)).toEqual([0, 0, 0]);
  release();
  expect(new Set((await Promise.all(subacks)).flatMap(({ reasonCodes }) => reasonCodes))).toEqual(new Set([0]));

  const releaseAgain = holdWrites();
  const more = filtersOf('more', 25).map((filter) => late.subscribe(filter));
  await broker.idle();
  expect(broker.broker.stats.subscriptions).toBe(NODE_FILTERS_MAX + 53);
  releaseAgain();
  await Promise.all(more);
});

it.each<[string, (client: TestClient) => Promise<unknown>]>([
  ['SUBSCRIBE', (client) => client.subscribe('new', { qos: 1 })],
  ['exclusive SUBSCRIBE', (client) => client.subscribe('$exclusive/new')],
  ['UNSUBSCRIBE', (client) => client.unsubscribe('old')],
])('a connection is closed if its %s has no answer after 25 s', async (_, ask) => {
  const client = await connect('device');
  await client.subscribe('old');
  await broker.advance(10_000);
  const release = holdWrites();
  const outcome = ask(client).catch((error: unknown) => String(error));
  await broker.idle();
  await broker.advance(24_999);
  const wasOpen = client.isOpen;
  await broker.advance(1);
  const { isOpen } = client;
  release();
  expect([wasOpen, isOpen]).toEqual([true, false]);
  expect(await outcome).toContain('disconnect');
});

it('a storm of failures logs a count', async () => {
  const client = await connect('device');
  const { transact } = meta;
  const error = `failure injected by a test: ${'advice '.repeat(30)}`;
  meta.transact = () => Promise.reject(new Error(error));
  const subacks = await Promise.all(filtersOf('t', 100).map((filter) => client.subscribe(filter)));
  meta.transact = transact;
  expect(subacks.flatMap(({ reasonCodes }) => reasonCodes)).toEqual(Array(100).fill(ReasonCode.unspecifiedError));
  await broker.advance(10_000);
  const like = 'a subscription was not stored';
  const lines = logger.error.mock.calls.filter(([, message]) => message === like);
  expect(lines).toEqual(Array(20).fill([{ clientId: 'device', error }, like]));
  expect(logger.warn).toHaveBeenCalledWith({ leftOut: 80, like }, expect.any(String));
});
