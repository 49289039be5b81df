// Session handover between two brokers, when the connection breaks or another broker wins the race.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { decodeSessionRecord } from '../../src/sessions/state/session-record.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(() => cluster.close());

it('A session is not lost when its handover fails and the peer connection breaks at the same moment', async () => {
  const device = await cluster.connect(a, durable('dev'));
  device.subscribe('t');
  await cluster.pass(50);
  const { transact } = b.meta;
  b.meta.answers = 'lost';
  b.meta.transact = (...given) => {
    cluster.part(b);
    return transact(...given);
  };
  await expect(cluster.connect(b, durable('dev'))).rejects.toThrow();
  await cluster.pass(11_000); // the timeout for the outcome
  b.meta.answers = 'given';
  b.meta.transact = transact;
  cluster.join(b);
  await cluster.pass(3_000);
  const again = await cluster.connect(c, durable('dev'));
  expect(again.sessionPresent).toBe(true);
});

it('A session stays on its broker when the next broker loses the race for its record', async () => {
  const device = await cluster.connect(a, durable('dev'));
  device.subscribe('t');
  await cluster.pass(50);
  const { transact } = b.meta;
  b.meta.transact = async (transaction, options) => {
    const key = 'mqtt/default/sessions/dev';
    const kept = transaction.when.some((one) => one.key === key) ? await cluster.meta.get(key) : undefined;
    if (kept !== undefined) await cluster.meta.put(key, kept.value); // the peer has rewritten it
    return await transact(transaction, options);
  };
  await expect(cluster.connect(b, durable('dev'))).rejects.toThrow('has another owner');
  b.meta.transact = transact;
  await cluster.pass(500);
  expect(a.engine.stats.sessions).toBe(1);
  const again = await cluster.connect(c, durable('dev'));
  expect(again.sessionPresent).toBe(true);
});

it('A session gets messages published on a broker that is not notified of its migration', async () => {
  const first = await cluster.connect(a, durable('dev'));
  first.subscribe('t');
  const publisher = await cluster.connect(c, { clientId: 'p' });
  await cluster.pass(50);
  cluster.part(b, c);
  const moved = await cluster.connect(b, durable('dev'));
  const sent: string[] = [];
  for (let second = 0; second < 14; second++) {
    sent.push(`${second}`);
    publisher.publish('t', `${second}`);
    for (let i = 0; i < 4; i++) await cluster.pass(250);
  }
  expect([first.closedWith, moved.sessionPresent, moved.payloads]).toEqual([0x8e, true, sent]);
});

it('A session that could not be transferred is kept as an offline session', async () => {
  const reader = await cluster.connect(c, durable('r'));
  reader.subscribe('t', { qos: 2 });
  const device = await cluster.connect(a, durable('dev', { will: will('lost'), acks: 'manual' }));
  await cluster.pass(50);
  let store = () => {};
  a.storage.appendsWaitFor = new Promise((resolve) => {
    store = resolve;
  });
  device.publish('t', 'in flight', { qos: 2 }); // the publisher's session cannot migrate until it is stored
  await expect(cluster.connect(b, durable('dev'))).rejects.toMatchObject({ code: 'SESSION_ELSEWHERE' });
  const kept = await cluster.meta.get('mqtt/default/sessions/dev');
  expect(kept && decodeSessionRecord('dev', kept.value).record.offlineSinceMs).toBeGreaterThan(0);
  store();
});

it('Packets that a client sent before it connects to another broker are processed first, including its DISCONNECT', async () => {
  const watcher = await cluster.connect(c, { clientId: 'watcher' });
  watcher.subscribe('#');
  const device = await cluster.connect(a, durable('dev', { will: will('lost') }));
  await cluster.pass(50);
  device.isBehind = true;
  const moving = cluster.connect(b, durable('dev'));
  await cluster.pass(50);
  device.publish('t', 'last');
  void device.disconnect();
  expect((await moving).sessionPresent).toBe(true);
  await cluster.pass(100);
  expect(watcher.payloads).toEqual(['last']);
});

it('A client whose record cannot be read gets a new session without being refused', async () => {
  await cluster.meta.put('mqtt/default/sessions/odd', Buffer.from('{"v":1,'));
  const odd = await cluster.connect(a, durable('odd'));
  expect(odd.sessionPresent).toBe(false);
  expect(cluster.logged).toContainEqual(expect.stringContaining('a session cannot be read: it is set aside'));
  await cluster.during(odd.drop());
  expect((await cluster.connect(b, durable('odd'))).sessionPresent).toBe(true);
});

it('A client gets a new session on a lagging broker, and no message that it had already received', async () => {
  const before = await cluster.connect(a, durable('dev'));
  before.subscribe('t', { qos: 2 });
  const publisher = await cluster.connect(b, { clientId: 'p' });
  let read = () => {};
  c.storage.readsWaitFor = new Promise((resolve) => {
    read = resolve;
  });
  c.storage.endsWaitFor = c.storage.readsWaitFor;
  publisher.publish('t', 'had', { qos: 2 });
  await cluster.pass(50);
  const again = await cluster.connect(c, durable('dev', { cleanStart: true }));
  again.subscribe('t', { qos: 2 });
  await cluster.pass(50);
  read();
  publisher.publish('t', 'new', { qos: 2 });
  await cluster.pass(50);
  expect([before.payloads, again.payloads]).toEqual([['had'], ['new']]);
});

it('A message delayed by a partition is not delivered to a session that received it at QoS 0 on its previous broker', async () => {
  const live = await cluster.connect(c, { clientId: 'live' });
  live.subscribe('t');
  const before = await cluster.connect(a, durable('dev'));
  before.subscribe('t', { qos: 0 });
  const publisher = await cluster.connect(b, { clientId: 'p' });
  await cluster.pass(50);
  cluster.part(b, c);
  await cluster.pass(3_000);
  publisher.publish('t', 'had');
  await cluster.pass(50);
  const again = await cluster.connect(c, durable('dev'));
  cluster.join(b, c);
  await cluster.pass(3_000);
  publisher.publish('t', 'new');
  await cluster.pass(50);
  expect([before.payloads, again.payloads, live.payloads]).toEqual([['had'], ['new'], ['had', 'new']]);
});

it('A broker publishes no will if it cannot determine whether a peer owns the session', async () => {
  const reader = await cluster.connect(c, durable('r'));
  reader.subscribe('wills');
  await cluster.connect(a, durable('dev', { will: will('lost', { willDelayInterval: 5 }) }));
  await cluster.pass(50);
  const { transact } = b.meta;
  b.meta.transact = (...given) => {
    cluster.part(a, b); // so it does not learn that the session was taken
    return transact(...given);
  };
  const moved = await cluster.connect(b, durable('dev'));
  b.meta.transact = transact;
  a.meta.transact = async () => {
    throw new MetaError('UNAVAILABLE', 'no majority');
  };
  await cluster.pass(12_000);
  cluster.join(a, b);
  await cluster.pass(1_000);
  expect([moved.sessionPresent, moved.closedWith, reader.payloads]).toEqual([true, undefined, []]);
});

it('A session whose next broker was unknown for a while is restored here once that is resolved, and its will is published once', async () => {
  const reader = await cluster.connect(c, durable('r'));
  reader.subscribe('wills');
  const options = durable('dev', { will: will('lost', { willDelayInterval: 5 }) });
  await cluster.connect(a, options);
  await cluster.pass(50);
  const { transact } = a.meta;
  for (const { meta } of [a, b])
    meta.transact = async () => {
      throw new MetaError('UNAVAILABLE', 'no majority');
    };
  await expect(cluster.connect(b, options)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await cluster.pass(11_000); // the timeout for the outcome
  a.meta.transact = transact;
  const back = await cluster.connect(a, options);
  await cluster.during(back.drop());
  await cluster.pass(2_000);
  expect([back.sessionPresent, a.engine.stats.sessions, reader.payloads]).toEqual([true, 1, []]);
  await cluster.pass(5_000);
  expect(reader.payloads).toEqual(['lost']);
});

it('A delivered message is not resent by another broker just because an earlier one awaits PUBCOMP', async () => {
  const device = await cluster.connect(a, durable('dev', { acks: 'manual' }));
  device.subscribe('t', { qos: 2 });
  const publisher = await cluster.connect(a, { clientId: 'p' });
  for (const payload of ['waits for PUBCOMP', 'complete', 'new']) publisher.publish('t', payload, { qos: 2 });
  await cluster.pass(50);
  const [waiting = 0, complete = 0, last = 0] = device.received.map(({ packetId }) => packetId);
  for (const packetId of [waiting, complete]) device.link.onPubrec(packetId, 0);
  await cluster.pass(50);
  device.link.onPubcomp(complete, 0);
  await cluster.pass(1000); // its cursor is committed
  const moved = await cluster.connect(b, durable('dev'));
  await cluster.pass(100);
  expect(moved.received).toMatchObject([{ payload: 'new', packetId: last, dup: true }]);
  expect(moved.log).toContain(`pubrel ${waiting} 0x00`);
});
