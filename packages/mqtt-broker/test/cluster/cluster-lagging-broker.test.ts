// A broker lags in reading messages that its peers stored. It must dispatch them only to subscriptions that existed
// when they were published.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let publisher: ScriptedClient;
let readAgain: () => void;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers({ streams: ['s s/#'] });
  const kept = await cluster.connect(a, durable('kept'));
  kept.subscribe('#', { qos: 2 });
  publisher = await cluster.connect(b, { clientId: 'p' });
  await cluster.pass(50);
});

afterEach(() => cluster.close());

function holdReads({ storage }: Life): void {
  storage.readsWaitFor = new Promise((resolve) => {
    readAgain = resolve;
  });
}

async function publish(topic: string, payload: string): Promise<void> {
  const packetId = publisher.publish(topic, payload, { qos: 1 });
  await cluster.pass(50);
  expect(publisher.log).toContain(`puback ${packetId} 0x00`);
}

async function expectOnlyWhatFollows(device: ScriptedClient, topicFilter: string): Promise<void> {
  device.subscribe(topicFilter);
  await cluster.pass(50);
  await publish('t', 'behind');
  readAgain();
  await cluster.pass(50);
  await publish('t', 'later');
  expect(device.payloads).toEqual(['behind', 'later']);
}

it('A subscription gets no message acknowledged before it, and every message published after SUBACK', async () => {
  const device = await cluster.connect(c, durable('dev'));
  holdReads(c);
  await publish('t', 'before');
  await expectOnlyWhatFollows(device, 't');
});

it('An older subscription gets messages published before a newer one', async () => {
  const device = await cluster.connect(c, durable('dev'));
  device.subscribe('t/+', { identifier: 1 });
  await cluster.pass(50);
  holdReads(c);
  await publish('t/x', 'before');
  device.subscribe('t/x', { identifier: 2 });
  await cluster.pass(50);
  await publish('t/x', 'behind');
  readAgain();
  await cluster.pass(50);
  const identifiers = device.received.map(({ payload, properties }) => [payload, properties?.subscriptionIdentifiers]);
  expect(identifiers).toEqual([
    ['before', [1]],
    ['behind', [2, 1]],
  ]);
});

it('A share group gets nothing that was acknowledged before it had a member', async () => {
  holdReads(a); // the oldest broker dispatches for share groups
  await publish('t', 'before');
  const device = await cluster.connect(b, durable('dev'));
  await expectOnlyWhatFollows(device, '$share/g/t');
});

it('A replay without history gets nothing that was acknowledged before it', async () => {
  const device = await cluster.connect(c, durable('dev'));
  c.storage.readsHeldOf = '/streams/';
  holdReads(c);
  await publish('s/1', 'before');
  device.subscribe('$replay/earliest/s/#', { retainHandling: 2 });
  const loop = c.engine.consume('s/#');
  const first = loop.next();
  await cluster.pass(50);
  await publish('s/1', 'behind');
  readAgain();
  await cluster.pass(50);
  expect([device.payloads, (await first).value?.payload.toString()]).toEqual([['behind'], 'behind']);
  await loop.return();
});

it('A share group gets no message from before its first member after the dispatcher changes', async () => {
  a.storage.readsHeldOf = '/streams/';
  holdReads(a);
  await publish('s/1', 'before');
  const device = await cluster.connect(b, durable('dev'));
  device.subscribe('$share/g/#');
  await cluster.pass(50);
  await publish('t', 'behind');
  await cluster.pass(60_000); // cursors are stored when the log is trimmed
  cluster.kill(a);
  await cluster.pass(3_000);
  await publish('s/1', 'later');
  expect(device.payloads).toEqual(['behind', 'later']);
});

it('A share group gets no message from before its first member when that member resubscribes while a node is unreachable', async () => {
  holdReads(a);
  await publish('t', 'before');
  const device = await cluster.connect(b, durable('dev'));
  cluster.part(c);
  await cluster.pass(3_000);
  device.subscribe('$share/g/t');
  await cluster.pass(50);
  device.unsubscribe('$share/g/t');
  await cluster.pass(50);
  await expectOnlyWhatFollows(device, '$share/g/t');
});

it('A subscription that is downgraded to QoS 0 gets the messages published before', async () => {
  const device = await cluster.connect(c, durable('dev'));
  device.subscribe('t');
  await cluster.pass(50);
  holdReads(c);
  await publish('t', 'before');
  device.subscribe('t', { qos: 0 });
  await cluster.pass(50);
  await publish('t', 'behind');
  readAgain();
  await cluster.pass(50);
  await publish('t', 'later');
  expect([...device.payloads].sort()).toEqual(['before', 'behind', 'later']);
});
