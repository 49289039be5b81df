// A change of streams that one broker does not complete.

import { afterEach, expect, it } from '@jest/globals';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const STREAMS = ['moved moved/#'];

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let release = () => {};

afterEach(() => {
  release();
  return cluster.close();
});

async function wait(seconds: number): Promise<void> {
  for (let n = 0; n < 2 * seconds; n++) await cluster.pass(500);
}

/**
 * Leaves `moved/1 old` queued for the offline client `reader`, and stalls the change with a pending append of the third
 * broker. release() ends the stall.
 */
async function stallChange(options: EngineOptions = {}): Promise<void> {
  [cluster, a, b, c] = await threeBrokers(options);
  const reader = await cluster.connect(a, durable('reader'));
  for (const filter of ['moved/#', 'stays/#']) reader.subscribe(filter);
  await cluster.pass(50);
  await cluster.during(reader.disconnect());
  (await cluster.connect(b, { clientId: 'device' })).publish('moved/1', 'old');
  const will = {
    topicName: 'moved/will',
    payload: Buffer.from('will'),
    qos: 1,
    retain: false,
    properties: undefined,
  } as const;
  const slow = await cluster.connect(c, { ...durable('slow'), will });
  c.storage.appendsHeldOf = '/message';
  c.storage.appendsWaitFor = new Promise((resolve) => {
    release = resolve;
  });
  slow.publish('stays/slow', 'slow');
  for (const { engine } of [a, b, c]) void engine.streams.set(STREAMS);
  await wait(1);
}

const acks = ({ log }: ScriptedClient) => log.filter((line) => line.startsWith('puback')).length;

async function backlog(): Promise<string[]> {
  const reader = await cluster.connect(a, durable('reader'));
  await wait(1);
  return reader.received.flatMap(({ topic, payload }) => (topic === 'moved/1' ? payload : []));
}

it('holds a topic that moves until the change completes, which keeps its order', async () => {
  await stallChange();
  const device = await cluster.connect(b, { clientId: 'device' });
  device.publish('moved/1', 'new');
  await wait(20);
  expect(acks(device)).toBe(0);
  release();
  await wait(1);
  expect([acks(device), await backlog()]).toEqual([1, ['old', 'new']]);
});

it('so does a node that starts meanwhile', async () => {
  await stallChange();
  const device = await cluster.connect(await cluster.start(4, { streams: STREAMS }), { clientId: 'device' });
  device.publish('moved/1', 'new');
  await wait(5);
  expect(acks(device)).toBe(0);
  release();
  await wait(2);
  expect(await backlog()).toEqual(['old', 'new']);
});

it('the eviction of the stalled node completes it', async () => {
  await stallChange();
  cluster.freeze(c);
  const device = await cluster.connect(b, { clientId: 'device' });
  device.publish('moved/1', 'new');
  await wait(22);
  expect([acks(device), await backlog()]).toEqual([1, ['old', 'new']]);
});

it('continues after 30 seconds', async () => {
  await stallChange();
  const device = await cluster.connect(b, { clientId: 'device' });
  device.publish('moved/1', 'new');
  await wait(28);
  expect(acks(device)).toBe(0);
  await wait(2);
  expect(acks(device)).toBe(1);
});

it('holds no other topic, unless it follows a held message of its publisher or a held retained value', async () => {
  await stallChange();
  const live = await cluster.connect(b, { clientId: 'live' });
  live.subscribe('stays/#');
  await cluster.pass(50);
  const device = await cluster.connect(b, { clientId: 'device' });
  const other = await cluster.connect(b, { clientId: 'other' });
  device.publish('moved/1', 'new');
  device.publish('stays/1', 'follows', { retain: true });
  other.publish('stays/2', 'passes');
  other.publish('stays/1', 'last', { retain: true });
  await cluster.pass(100);
  expect([acks(other), live.payloads]).toEqual([1, ['passes']]);
  release();
  await wait(1);
  expect(live.payloads.filter((payload) => payload !== 'slow')).toEqual(['passes', 'follows', 'last']);
});

it('pauses only the held publishers at the memory limit, and for at most half their keep alive', async () => {
  await stallChange({ appendingMessagesMax: 4 });
  const device = await cluster.connect(b, { clientId: 'device', keepAliveSeconds: 10 });
  const other = await cluster.connect(b, { clientId: 'other' });
  for (let n = 0; n < 5; n++) device.publish('moved/1', `new ${n}`);
  other.publish('stays/1', 'passes');
  await cluster.pass(100);
  expect([acks(other), other.paused]).toEqual([1, 0]);
  await wait(4);
  expect([acks(device), device.paused]).toEqual([0, 1]);
  await wait(1.5);
  expect([acks(device), device.paused]).toEqual([5, 0]);
});
