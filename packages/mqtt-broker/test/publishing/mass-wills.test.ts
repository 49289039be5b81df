// The wills of a whole fleet become due at once.
// [alone: hundreds of clients, on a clock that the broker's own work advances]

import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { WILLS_PER_BATCH } from '../../src/engine/session-lifecycle/shutdown-wills.js';
import { starter, TestBroker } from '../../src/testing/test-broker.js';

const WATCHER = { clientId: 'watcher', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

const device = (test: TestBroker, name: string, fields = {}) =>
  test.connect({
    clientId: name,
    keepAlive: 0,
    will: { topicName: `state/${name}`, payload: Buffer.from('gone'), qos: 1, retain: true, properties: undefined },
    ...fields,
  });

/** Starts a broker for which the end of each connection takes a whole time slice. */
async function busyBroker() {
  const lost: string[] = [];
  const test = await TestBroker.start({
    hooks: {
      onDisconnected: ({ clientId }) => {
        lost.push(clientId);
        test.clock.standStill(5.25);
      },
    },
  });
  return Object.assign(test, { lost });
}

it('Keep-alive timeouts yield, and spare a client whose packet is read meanwhile', async () => {
  await using test = await busyBroker();
  const names = [...'abcdef'];
  for (const name of names) await device(test, name, { keepAlive: 2 });
  const late = await device(test, 'late', { keepAlive: 2 });
  test.clock.advance(3500);
  expect(test.lost).toEqual(['a']);
  late.send(Buffer.from([0xc0, 0])); // PINGREQ
  await test.idle();
  expect(test.lost).toEqual(names);
  await test.advance(5000);
  expect(test.lost).toEqual([...names, 'late']);
});

it('A will that has waited for a busy broker is published, but does not replace a newer retained message', async () => {
  await using test = await busyBroker();
  const wills: string[] = [];
  test.broker.subscribe('state/#', ({ topicName, payload }) => void (`${payload}` === 'gone' && wills.push(topicName)));
  for (const name of 'abc') await device(test, name, { keepAlive: 2 });
  test.clock.advance(3500);
  test.clock.standStill(20);
  await test.broker.publish({ topicName: 'state/c', payload: Buffer.from('replaced'), qos: 1, retain: true });
  await test.advance(1000);
  const reader = await test.connect();
  await reader.subscribe('state/#');
  await test.idle();
  const retained = reader.take().flatMap((one) => (one.type === 'publish' ? `${one.topicName} ${one.payload}` : []));
  expect(wills).toEqual(['state/a', 'state/b', 'state/c']);
  expect(retained.sort()).toEqual(['state/a gone', 'state/b gone', 'state/c replaced']);
});

it("A will that has waited replaces its own client's birth, however late that is stored", async () => {
  await using test = await busyBroker();
  const others = [await device(test, 'a'), await device(test, 'b')];
  const last = await device(test, 'last');
  const release = test.holdAppends();
  for (const { link } of others) link.end();
  last.publish({ topicName: 'state/last', payload: 'online', qos: 1, retain: true });
  last.link.end();
  await test.idle();
  await test.advance(3000);
  release();
  await test.advance(3000);
  const reader = await test.connect();
  await reader.subscribe('state/last');
  await test.idle();
  expect(reader.take().flatMap((one) => (one.type === 'publish' ? `${one.payload}` : []))).toEqual(['gone']);
});

it.each([
  ['enough time publishes all wills', Number.POSITIVE_INFINITY, 0],
  ['no time leaves the stored wills beyond the first batch to the next start', 0, WILLS_PER_BATCH + 10],
])('A shutdown with %s, each once', async (_, untilMs, left) => {
  const { start } = starter;
  starter.start = (options, deps) => start(options, { ...deps, willsUntilMs: () => untilMs });
  const warnings: unknown[] = [];
  const logger = {
    ...nullLogger,
    warn: (fields: object | string) => void ('left' in Object(fields) && warnings.push(fields)),
  };
  await using test = await TestBroker.start({ logger }).finally(() => Object.assign(starter, { start }));
  await (await test.connect(WATCHER)).subscribe('state/#', { qos: 1 });
  const names = Array.from({ length: 2 * WILLS_PER_BATCH + 10 }, (_, i) => `d${i}`);
  const persistent = { cleanStart: false, properties: WATCHER.properties };
  await Promise.all(names.map((name, i) => device(test, name, i % 2 === 0 ? persistent : {})));
  const { broker } = test;
  await test.restart();
  expect(broker.stats.messagesStored).toBe(names.length - left);
  expect(warnings).toEqual(left === 0 ? [] : [{ published: WILLS_PER_BATCH, left }]);
  const watcher = await test.connect(WATCHER);
  await test.advance(1000);
  const topics = watcher.take().flatMap((one) => (one.type === 'publish' ? one.topicName : []));
  expect(topics.sort()).toEqual(names.map((name) => `state/${name}`).sort());
});
