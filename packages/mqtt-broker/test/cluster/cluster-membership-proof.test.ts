// A broker whose lease seems valid acknowledges an unstored message only once someone has confirmed its membership.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { BROKER_KEYS } from '../../src/cluster/broker-list.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let reader: ScriptedClient;
let publisher: ScriptedClient;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
  reader = await cluster.connect(a, { clientId: 'reader' });
  reader.subscribe('local');
  publisher = await cluster.connect(a, durable('publisher', { acks: 'manual', receiveMaximumOfServer: 10 }));
  await cluster.pass(50);
});

afterEach(() => cluster.close());

async function seconds(count: number) {
  for (let step = 0; step < 10 * count; step++) await cluster.pass(100);
}

const local = { topicName: 'local', payload: Buffer.from('x'), qos: 1, retain: false } as const;

describe('A broker that has been evicted, and has not been told,', () => {
  beforeEach(async () => {
    (await cluster.connect(b, { clientId: 'at most once' })).subscribe('remote', { qos: 0 });
    await cluster.pass(50);
    cluster.part(a);
    // The watches and lease renewals of a paused machine learn nothing.
    jest.spyOn(a.cluster, 'certainUntilMs', 'get').mockReturnValue(Number.POSITIVE_INFINITY);
    jest.spyOn(a.meta, 'get').mockImplementation(async (key) => {
      expect(key).toBe(`${BROKER_KEYS.brokers}1`);
      return undefined;
    });
  });

  it.each([
    ['local', 1],
    ['local', 2],
    ['nobody', 1],
    ['remote', 1],
  ] as const)('acknowledges no message to %s at QoS %i', async (topic, qos) => {
    publisher.publish(topic, 'x', { qos });
    await seconds(4);
    expect([publisher.log, reader.payloads]).toEqual([[], topic === 'local' ? ['x'] : []]);
    await cluster.during(a.cluster.close());
    expect([publisher.log, publisher.state]).toEqual([[], 'closed']);
    cluster.kill(a);
  });

  it('rejects publish() with an unknown outcome', async () => {
    const outcome = a.engine.publish(local).catch((error: unknown) => error);
    await seconds(1);
    await cluster.during(a.cluster.close());
    expect(await outcome).toMatchObject({ code: 'ENGINE_CLOSED', next: 'unknown' });
    cluster.kill(a);
  });

  it('pauses a publisher whose waiting messages take too much memory', async () => {
    for (let count = 0; count < 100 && publisher.paused === 0; count++)
      publisher.publish('nobody', labelledPayload(`${count}`, MiB));
    expect(publisher.paused).toBe(1);
    cluster.kill(a);
  });
});

it('One exchange serves the messages of an event-loop iteration, and the others need none', async () => {
  (await cluster.connect(b, durable('kept'))).subscribe('stored');
  (await cluster.connect(b, { clientId: 'clean' })).subscribe('forwarded');
  publisher.publish('local', 'finds a peer');
  await cluster.pass(50);
  const requests = jest.spyOn(a.cluster.proof, 'request');
  publisher.publish('local', 'at most once', { qos: 0 });
  publisher.publish('local', 'retained', { retain: true });
  publisher.publish('stored', 'x');
  publisher.publish('forwarded', 'x');
  await cluster.pass(50);
  expect([requests.mock.calls.length, publisher.log.length]).toEqual([0, 4]);
  const frames = () => [b, c].reduce((sum, { cluster: own }) => sum + (own.peerOf(a.cluster.epoch)?.inForce ?? 0), 0);
  const before = frames();
  for (let count = 0; count < 5; count++) publisher.publish('local', `${count}`);
  await cluster.pass(50);
  expect([frames() - before, publisher.log.length]).toEqual([1, 9]);
});

it('A burst above the Receive Maximum passes, as on one broker', async () => {
  for (let count = 0; count < 30; count++) publisher.publish('local', `${count}`);
  await cluster.pass(50);
  expect([publisher.state, publisher.log.length, reader.payloads.length]).toEqual(['open', 30, 30]);
});

it('Unstored messages do not wait for the stalled appends of other publishers', async () => {
  (await cluster.connect(b, durable('kept'))).subscribe('stored');
  const other = await cluster.connect(a, { clientId: 'other' });
  await cluster.pass(50);
  a.storage.appendsWaitFor = new Promise((resolve) => cluster.clock.setTimer(2_000, () => resolve()));
  other.publish('stored', 'stalled');
  for (const payload of ['first', 'second']) publisher.publish('local', payload);
  await cluster.pass(50);
  expect([reader.payloads, publisher.log.length, other.log]).toEqual([['first', 'second'], 2, []]);
  await seconds(2);
});

it.each(['b', 'c', 'both', 'the metadata'])('No message waits for long if %s cannot be reached', async (silent) => {
  publisher.publish('local', 'finds a peer');
  await cluster.pass(50);
  if (silent === 'the metadata') jest.spyOn(a.meta, 'get').mockReturnValue(new Promise(() => {}));
  else cluster.part(a, { b, c }[silent]);
  publisher.publish('local', 'second');
  await seconds(0.2);
  publisher.publish('local', 'third');
  await cluster.pass(1);
  expect(publisher.log).toEqual([1, 2, 3].map((id) => `puback ${id} 0x00`));
  jest.restoreAllMocks();
});
