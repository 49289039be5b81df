// Adopting the sessions of many offline clients: its cost, serving meanwhile, and a lack of memory.

import { expect, it, jest } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { pause } from '@robustmq/stdx/pause';
import { OfflineIndex } from '../../src/sessions/delivery/offline-index.js';
import { Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable, will as willOf } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

const device = (i: number) => durable(`dev${String(i).padStart(4, '0')}`, { expirySeconds: 3600 });

/** Creates offline sessions that each have one queued message. */
async function createFleet(cluster: Cluster, broker: Life, length: number): Promise<void> {
  const clients = Array.from({ length }, (_, i) => new ScriptedClient(cluster.clock, device(i)));
  await cluster.during(Promise.all(clients.map((client) => client.connect(broker.engine))));
  for (const [i, client] of clients.entries()) client.subscribe(`to/${i}`);
  await cluster.pass(100);
  await cluster.during(Promise.all(clients.map((client) => client.disconnect())));
  const publisher = await cluster.connect(broker, { clientId: 'p' });
  for (const i of clients.keys()) {
    publisher.publish(`to/${i}`, 'before');
    if (i % 50 === 0) await cluster.pass(1);
  }
  await cluster.during(pause(cluster.clock, 2000), 200);
}

const settled = (cluster: Cluster, { cluster: facade }: Life) =>
  cluster.during(
    facade.whenReady(() => facade.isSettled),
    100,
  );

it('A slow peer keeps its share, and one returning client causes one extra scan', async () => {
  const [cluster, a, b, c] = await threeBrokers({ indexCheckpointBytes: 0 });
  await createFleet(cluster, a, 1200);
  const { transact } = cluster.meta;
  let conflicts = 0;
  for (const [{ meta }, delayMs] of [
    [b, 20],
    [c, 600],
  ] as const)
    meta.transact = async (transaction) => {
      const isSession = transaction.when.some(({ key }) => key.includes('/sessions/'));
      if (isSession) await pause(cluster.clock, delayMs);
      const result = await transact.call(cluster.meta, transaction);
      if (isSession && !result.succeeded) conflicts++;
      return result;
    };
  const scanned = jest.spyOn(OfflineIndex.prototype, 'scanned');
  cluster.kill(a);
  const back = await cluster.connect(c, device(1199));
  await settled(cluster, b);
  expect(back.payloads).toEqual(['before']);
  expect(conflicts).toBe(0);
  expect(c.engine.stats.sessions).toBeGreaterThan(500);
  expect(b.engine.stats.sessions + c.engine.stats.sessions).toBe(1200);
  expect(scanned.mock.calls.length).toBeLessThanOrEqual(3);
  scanned.mockRestore();
  await cluster.close();
}, 60_000);

it('A broker without memory leaves its share to a peer', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  await createFleet(cluster, a, 40);
  cluster.memoryPressure.set(3, 'critical');
  cluster.kill(a);
  await cluster.connect(b, device(0));
  await settled(cluster, b);
  expect([b, c].map(({ engine }) => engine.stats.sessions)).toEqual([40, 0]);
  await expect(cluster.connect(c, device(1))).rejects.toThrow('low on memory');
  await cluster.close();
});

it('A broker that serves before the adoption keeps the messages of sessions, share groups and wills', async () => {
  const cluster = new Cluster({ trimIntervalMs: 1000, sessionsMax: 4 });
  const first = await cluster.start(1);
  await createFleet(cluster, first, 2);
  (await cluster.connect(first, device(2))).subscribe('$share/g/jobs');
  const will = {
    topicName: 'to/1',
    payload: Buffer.from('will'),
    qos: 1,
    retain: false,
    properties: undefined,
  } as const;
  await cluster.connect(first, { ...device(3), will });
  cluster.kill(first);
  cluster.servesDuringAdoption = true;
  cluster.memoryPressure.set(1, 'critical'); // holds up the adoption
  const second = await cluster.start(1);
  expect(second.engine.stats).toMatchObject({ sessions: 0, sessionsAwaitingAdoption: 4 });
  cluster.memoryPressure.clear();
  await expect(new ScriptedClient(cluster.clock, device(4)).connect(second.engine)).rejects.toThrow('session limit');
  cluster.memoryPressure.set(1, 'critical');
  for (const topic of ['to/0', 'jobs'])
    await cluster.during(second.engine.publish({ ...will, topicName: topic, payload: Buffer.from('during') }));
  await cluster.during(pause(cluster.clock, 10_000), 200);
  expect(second.engine.stats.sessionsAwaitingAdoption).toBe(4);
  cluster.memoryPressure.clear();
  const back = [];
  for (const i of [0, 1, 2]) back.push(await cluster.connect(second, device(i)));
  await settled(cluster, second);
  expect(back.map(({ payloads }) => payloads)).toEqual([['before', 'during'], ['before', 'will'], ['during']]);
  await cluster.close();
});

it('The sessions of a standalone broker are adopted before a cluster serves, even without memory', async () => {
  const cluster = new Cluster({}, 'one');
  const alone = await cluster.start(1);
  await createFleet(cluster, alone, 3);
  await cluster.stop(alone);
  cluster.mode = 'many';
  cluster.servesDuringAdoption = true;
  cluster.memoryPressure.set(1, 'critical');
  expect((await cluster.start(1)).engine.stats.sessions).toBe(3);
  await cluster.close();
});

const offline = (willDelayInterval = 0) => ({ ...willOf('offline', { willDelayInterval }), retain: true });

async function retainedOn(cluster: Cluster, broker: Life): Promise<readonly string[]> {
  const reader = await cluster.connect(broker, { clientId: 'reader' });
  reader.subscribe('wills');
  await cluster.pass(100);
  return reader.payloads;
}

it.each([
  ['kill', 0, 'online'],
  ['freeze', 0, 'online'],
  ['kill', 1, 'online'],
  ['kill', 10, 'offline'],
] as const)('A late adoption after a %s, with a will delay of %d s, leaves %s retained', async (fault, delay, last) => {
  const cluster = new Cluster();
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  await cluster.connect(a, { ...device(0), will: offline(delay) });
  const successor = await cluster.connect(b, { clientId: 'new id' });
  successor.subscribe('wills');
  await cluster.pass(100);
  cluster.memoryPressure.set(2, 'critical'); // holds up the adoption
  cluster[fault](a);
  await until(() => b.cluster.ended.length > 0, { step: () => cluster.pass(250) });
  await cluster.during(pause(cluster.clock, 3000), 500);
  cluster.memoryPressure.clear();
  successor.publish('wills', 'online', { retain: true });
  cluster.memoryPressure.set(2, 'critical');
  await cluster.during(pause(cluster.clock, 20_000), 500);
  cluster.memoryPressure.clear();
  await settled(cluster, b);
  expect(successor.payloads).toEqual(['online', 'offline']);
  expect(await retainedOn(cluster, b)).toEqual([last]);
  await cluster.close();
});

it('Without memory, expired sessions end with their wills, and an operator can delete the others', async () => {
  const cluster = new Cluster();
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  await createFleet(cluster, a, 2);
  await cluster.connect(a, { clientId: 'clean', will: willOf('clean') });
  await cluster.connect(a, durable('brief', { expirySeconds: 30, will: willOf('brief') }));
  const watcher = await cluster.connect(b, { clientId: 'watcher' });
  watcher.subscribe('wills');
  await cluster.pass(100);
  cluster.memoryPressure.set(2, 'critical');
  cluster.kill(a);
  await cluster.during(pause(cluster.clock, 20_000), 500);
  const { admin } = b.engine;
  expect({
    wills: watcher.payloads,
    isFound: (await cluster.during(admin.client('dev0000'))) !== undefined,
    deleted: await cluster.during(admin.disconnectClient('dev0001', 'session')),
    again: await cluster.during(admin.disconnectClient('dev0001', 'session')),
  }).toEqual({ wills: ['clean'], isFound: true, deleted: 'away', again: 'unknown' });
  await cluster.during(pause(cluster.clock, 120_000), 1000);
  expect(watcher.payloads).toEqual(['clean', 'brief']);
  expect(b.cluster.isSettled).toBe(true);
  await cluster.close();
});

it('A session that has removed its last subscription is resumed after a crash', async () => {
  const [cluster, a, b] = await threeBrokers();
  const client = await cluster.connect(a, device(1));
  client.subscribe('reply/1');
  await cluster.pass(100);
  client.unsubscribe('reply/1');
  await cluster.pass(100);
  cluster.kill(a);
  await cluster.pass(100);
  await settled(cluster, b);
  expect((await cluster.connect(b, device(1))).sessionPresent).toBe(true);
  await cluster.close();
});

it('a broker closes while an adoption waits for a peer to confirm its filters', async () => {
  const cluster = new Cluster();
  const [a, b] = [await cluster.start(1), await cluster.start(2)];
  await createFleet(cluster, a, 1);
  const { announcer } = b.cluster;
  const hold = announcer.hold.bind(announcer);
  const unconfirmed = jest
    .spyOn(announcer, 'hold')
    .mockImplementation((...given) => hold(...given).then(() => new Promise(() => {})));
  cluster.kill(a);
  await cluster.during(pause(cluster.clock, 5000), 200);
  expect(unconfirmed).toHaveBeenCalledWith('to/0', 'kept');
  await expect(cluster.stop(b)).resolves.toBeUndefined();
});
