// Cluster-wide limits and `$SYS` statistics.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import type { Engine } from '../../src/engine.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

let cluster: Cluster;
let a: Life;
let b: Life;

beforeEach(async () => {
  cluster = new Cluster({ sessionsMax: 2, retainedMessagesMax: 1, delayedMessagesMax: 1 });
  a = await cluster.start(1);
  b = await cluster.start(2);
});

afterEach(() => cluster.close());

it('the session limit applies to the whole cluster', async () => {
  await cluster.connect(a, durable('1'));
  const second = await cluster.connect(b, durable('2'));
  await cluster.pass(600);
  await expect(cluster.connect(a, durable('3'))).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
  await cluster.connect(a, { clientId: 'leaves nothing' });
  await cluster.connect(a, durable('2')); // it exists
  expect(second.closedWith).toBe(0x8e);
  await cluster.connect(b, { clientId: '1' }); // the session ends
  await cluster.pass(600);
  await cluster.connect(b, durable('3'));
});

it('the limits on retained and delayed messages apply to the whole cluster', async () => {
  const [one, other] = [await cluster.connect(a, { clientId: 'x' }), await cluster.connect(b, { clientId: 'y' })];
  one.publish('state/1', 'on', { retain: true });
  one.publish('t', 'later', { terms: { delaySeconds: 60 } });
  await cluster.pass(50);
  other.publish('state/2', 'on', { retain: true });
  other.publish('t', 'later', { terms: { delaySeconds: 60 } });
  other.publish('state/1', 'off', { retain: true });
  await cluster.pass(50);
  expect(other.log.sort()).toEqual(['puback 1 0x97', 'puback 2 0x97', 'puback 3 0x00']);
});

it('each broker has the statistics of its peers while they are reachable', async () => {
  await cluster.pass(600);
  a.engine.peerStats?.broadcast({ version: 'x', 'clients/total': 3 });
  await cluster.pass(10);
  expect(b.engine.peerStats?.byNode()).toEqual(new Map([[1, { version: 'x', 'clients/total': 3 }]]));
  cluster.kill(a);
  await cluster.pass(3_000);
  expect(b.engine.peerStats?.byNode()).toEqual(new Map());
});

it('a broker counts the traffic to and from its peers', async () => {
  const device = await cluster.connect(a, durable('dev'));
  device.subscribe('t');
  await cluster.connect(b, durable('dev'));
  const watcher = await cluster.connect(a, { clientId: 'w' });
  watcher.subscribe('u');
  await cluster.pass(600);
  const publisher = await cluster.connect(b, { clientId: 'p' });
  for (const qos of [0, 1, 2] as const) publisher.publish('u', 'x', { qos });
  await cluster.pass(50);
  expect(a.engine.clusterNumbers).toMatchObject({
    peers: [{ node: 2, isHeard: true, unconfirmedBytes: 0 }],
    messagesReceived: 3,
    sessions: { given: 1, taken: 0, adopted: 0 },
    waiting: { messages: 0, filters: 0, sessions: 0 },
  });
  expect(b.engine.clusterNumbers).toMatchObject({ messagesSent: 3, sessions: { given: 0, taken: 1, adopted: 0 } });
  cluster.kill(b);
  await cluster.pass(3_000);
  expect(a.engine.clusterNumbers).toMatchObject({ peers: [], sessions: { adopted: 1 } });
});

it('a trace lists the receiving clients of a message, and the peer nodes', async () => {
  const device = await cluster.connect(a, durable('dev'));
  device.subscribe('t');
  const publisher = await cluster.connect(b, { clientId: 'p' });
  await cluster.pass(50);
  const { traces } = (b.engine as Engine).admin;
  traces.begin({ id: 'x', of: 'client', value: 'p', payloads: false, forMs: 60_000 });
  publisher.publish('t', 'x');
  publisher.publish('u', 'x');
  const said = traces.entriesOf('x', { behind: 0, limit: 10 }).filter(({ way }) => way === 'broker');
  expect(said.map(({ say }) => say)).toEqual(['for clients of node 1', 'nobody has subscribed to it']);
});

it.each([
  ['a Clean Start', { username: 'ann', cleanStart: true }],
  ['another user', { username: 'bob' }],
])('keeps a session on its broker if max_sessions refuses %s on another', async (_, fields) => {
  cluster.quotas = { q: { per: 'all', sessionsMax: 1 } };
  await cluster.stop(b);
  const full = await cluster.start(2, {});
  await cluster.connect(full, durable('other'));
  await cluster.connect(a, { ...durable('pump'), username: 'ann' });
  await expect(cluster.connect(full, { ...durable('pump'), ...fields })).rejects.toThrow('max_sessions');
  expect(a.engine.stats.sessionsOnline).toBe(1);
});
