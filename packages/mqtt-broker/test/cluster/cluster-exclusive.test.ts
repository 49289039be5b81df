// `$exclusive/` in a cluster: only one client of the whole cluster holds a filter.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ClientOptions, ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(() => cluster.close());

async function asks(life: Life, options: ClientOptions | string): Promise<ScriptedClient> {
  const client = await cluster.connect(life, typeof options === 'string' ? { clientId: options } : options);
  client.subscribe('$exclusive/job/+');
  await cluster.pass(50);
  return client;
}

it('belongs to one client, and is released when that client unsubscribes or disconnects', async () => {
  const first = await asks(a, 'first');
  const second = await asks(b, 'second');
  const third = await asks(a, 'third');
  expect([first, second, third].map(({ log }) => log)).toEqual([
    ['suback 1 0x01'],
    ['suback 1 0x97'],
    ['suback 1 0x97'],
  ]);
  third.publish('job/1', 'x');
  await cluster.pass(50);
  expect([first.payloads, second.payloads]).toEqual([['x'], []]);
  first.unsubscribe('$exclusive/job/+');
  await cluster.pass(50);
  second.subscribe('$exclusive/job/+');
  await cluster.pass(50);
  expect(second.log.at(-1)).toBe('suback 2 0x01');
  await second.drop();
  expect((await asks(c, 'fourth')).log).toEqual(['suback 1 0x01']);
});

it('is not released by a late write of a client that has reacquired it', async () => {
  const first = await asks(a, 'first');
  a.meta.answers = 'refused';
  first.unsubscribe('$exclusive/job/+');
  await cluster.pass(50);
  a.meta.answers = 'given';
  first.subscribe('$exclusive/job/+');
  await cluster.pass(1_500);
  expect(first.log.at(-1)).toMatch(/^suback \d 0x01$/);
  expect((await asks(b, 'second')).log).toEqual(['suback 1 0x97']);
});

it('stays with a client that has reacquired it when the metadata applies the release late', async () => {
  const first = await asks(a, 'first');
  a.meta.answers = 'late';
  first.unsubscribe('$exclusive/job/+');
  await cluster.pass(50);
  a.meta.answers = 'given';
  first.subscribe('$exclusive/job/+');
  await cluster.pass(50);
  await a.meta.applyLate();
  expect(first.log.at(-1)).toMatch(/^suback \d 0x01$/);
  expect((await asks(b, 'second')).log).toEqual(['suback 1 0x97']);
});

it('is free when the metadata applies the claim of a refused client late', async () => {
  a.meta.answers = 'late';
  expect((await asks(a, 'first')).log).toEqual(['suback 1 0x80']);
  a.meta.answers = 'given';
  await a.meta.applyLate();
  await cluster.pass(1_500);
  expect((await asks(b, 'second')).log).toEqual(['suback 1 0x01']);
});

it('stays with a client whose repeated subscription cannot be persisted', async () => {
  const first = await asks(a, durable('first'));
  a.meta.answers = 'refused';
  first.subscribe('$exclusive/job/+', { qos: 0 });
  await cluster.pass(50);
  a.meta.answers = 'given';
  await cluster.pass(1_500);
  expect(first.log).toEqual(['suback 1 0x01', 'suback 2 0x80']);
  expect((await asks(b, 'second')).log).toEqual(['suback 1 0x97']);
});

it('is not claimed late by an older connection of its owner', async () => {
  let answer = () => {};
  a.meta.readsWaitFor = new Promise((resolve) => (answer = resolve));
  expect((await asks(a, 'first')).log).toEqual([]);
  expect((await asks(b, 'first')).log).toEqual(['suback 1 0x01']);
  answer();
  await cluster.pass(50);
  expect((await asks(c, 'second')).log).toEqual(['suback 1 0x97']);
});

it('goes to one of two clients that subscribe concurrently, and their later packets stay in order', async () => {
  const clients = [await cluster.connect(a, { clientId: 'x' }), await cluster.connect(b, { clientId: 'y' })];
  for (const client of clients) client.subscribe('$exclusive/job/+');
  expect(clients.map(({ paused }) => paused)).toEqual([1, 1]); // reading is paused until it is decided
  await cluster.pass(50);
  expect(clients.map(({ log }) => log[0]).sort()).toEqual(['suback 1 0x01', 'suback 1 0x97']);
  expect(clients.map(({ paused }) => paused)).toEqual([0, 0]);
});

it('stays with a persistent session across migrations and broker crashes', async () => {
  await asks(c, durable('worker'));
  const moved = await cluster.connect(b, durable('worker'));
  await cluster.pass(50);
  expect((await asks(a, 'other')).log).toEqual(['suback 1 0x97']);
  cluster.kill(b);
  await cluster.pass(3_000);
  expect((await asks(c, 'another')).log).toEqual(['suback 1 0x97']);
  const again = await cluster.connect(a, durable('worker'));
  expect([moved.sessionPresent, again.sessionPresent]).toEqual([true, true]);
  again.publish('job/1', 'x');
  await cluster.pass(50);
  expect(again.payloads).toEqual(['x']);
  await cluster.connect(c, { clientId: 'worker' }); // a new session, without it
  expect((await asks(a, 'last')).log).toEqual(['suback 1 0x01']);
});

/** Blocks the broker's cursor reads during a session takeover. `isAsked` resolves when a read blocks. */
function holdPlaces(life: Life) {
  const read = life.storage.committedOffsetsOf.bind(life.storage);
  let goOn = () => {};
  const held = new Promise<void>((resolve) => (goOn = resolve));
  const isAsked = new Promise<Life>((resolve) => {
    life.storage.committedOffsetsOf = (groups) => {
      resolve(life);
      return held.then(() => read(groups));
    };
  });
  return { isAsked, goOn };
}

it('stays with a session that two brokers adopt at the same time', async () => {
  await asks(c, durable('worker'));
  const holds = new Map([a, b].map((life) => [life, holdPlaces(life)]));
  cluster.kill(c);
  const slow = await cluster.during(Promise.race([...holds.values()].map(({ isAsked }) => isAsked)));
  const fast = slow === a ? b : a;
  holds.get(fast)?.goOn();
  for (let i = 0; i < 200 && fast.engine.stats.sessions === 0; i++) await cluster.pass(100);
  expect(fast.engine.stats.sessions).toBe(1);
  await cluster.pass(100);
  holds.get(slow)?.goOn(); // the session state that it read is now stale
  await cluster.pass(100);
  const worker = await cluster.connect(slow, durable('worker'));
  await cluster.pass(50);
  worker.publish('job/1', 'x');
  await cluster.pass(50);
  expect([worker.sessionPresent, worker.payloads]).toEqual([true, ['x']]);
});

it('is released when the broker of a client without a persistent session crashes', async () => {
  await asks(c, 'first');
  cluster.kill(c);
  await cluster.pass(3_000);
  expect((await asks(a, 'second')).log).toEqual(['suback 1 0x01']);
});

it("is free when the metadata applies late a refused client's claim over an owner whose broker crashed", async () => {
  await asks(c, 'first');
  cluster.kill(c);
  await cluster.pass(3_000);
  a.meta.answers = 'late';
  expect((await asks(a, 'second')).log).toEqual(['suback 1 0x80']);
  a.meta.answers = 'given';
  await cluster.pass(1_500);
  await a.meta.applyLate();
  expect((await asks(b, 'third')).log).toEqual(['suback 1 0x01']);
});

it('is denied if the permission is revoked while the peers are queried', async () => {
  const strict = new Cluster();
  const rights = {
    changes: 0,
    mayPublish: () => 'allow' as const,
    maySubscribe: () => (rights.changes === 0 ? ('allow' as const) : ('deny' as const)),
    mayRead: () => 'allow' as const,
    readsPart: () => false,
  };
  strict.permissions = rights;
  const life = await strict.start(1);
  const client = await strict.connect(life, { clientId: 'x' });
  let answer = () => {};
  life.meta.readsWaitFor = new Promise((resolve) => (answer = resolve));
  client.subscribe('$exclusive/job/+');
  await strict.pass(50);
  rights.changes++;
  void life.engine.recheckSubscriptions();
  await strict.pass(50);
  answer();
  await strict.pass(50);
  expect([client.log, life.engine.stats.subscriptions]).toEqual([['suback 1 0x87'], 0]);
  await strict.close();
});

it('stays with sessions from single-broker mode', async () => {
  const alone = new Cluster({}, 'one');
  const one = await alone.start(1);
  const worker = await alone.connect(one, durable('worker'));
  worker.subscribe('$exclusive/job/+');
  await alone.pass(50);
  alone.kill(one);
  alone.mode = 'many';
  const [first, second] = [await alone.start(1), await alone.start(2)];
  const other = await alone.connect(second, { clientId: 'other' });
  other.subscribe('$exclusive/job/+');
  await alone.pass(50);
  const again = await alone.connect(first, durable('worker'));
  other.publish('job/1', 'x');
  await alone.pass(100);
  expect([other.log[0], again.payloads]).toEqual(['suback 1 0x97', ['x']]);
  await alone.close();
});
