// Presence in a cluster, where events reach the log out of order and their publisher changes.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import { encodeEvent, type PresenceEvent } from '../../src/publishing/presence/presence-event.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const LOG = 'mqtt/default/presence';
const SESSIONS = [
  ['clean', {}],
  ['persistent', { cleanStart: false, expirySeconds: 3600 }],
] as const;

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let backend: ScriptedClient;

async function seconds(count: number): Promise<void> {
  for (let i = 0; i < 4 * count; i++) await cluster.pass(250);
}

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers({ presence: true });
  backend = await cluster.connect(c, { clientId: 'backend', cleanStart: false, expirySeconds: 3600 });
  backend.subscribe('$presence/pump', { qos: 1 });
  await seconds(1);
});

afterEach(() => cluster.close());

function summary(payload: Buffer | string): string {
  const { reason, node }: PresenceEvent = JSON.parse(payload.toString());
  return `${reason} ${node}`;
}

const events = () => backend.payloads.map(summary);

async function retained({ engine }: Life, filter = '$presence/pump'): Promise<string[]> {
  const { messages } = await cluster.during(engine.admin.retained.list({ filter, limit: 10_000 }));
  return messages.map(({ payload }) => summary(payload));
}

/** Makes a broker's appends to some shards fail. Returns a function that ends this. */
function failAppends({ storage }: Life, prefix: string): () => void {
  const append = storage.append.bind(storage);
  const failing = (...args: Parameters<typeof append>) =>
    args[0].startsWith(prefix) ? Promise.reject(new StorageError('DISK_FULL', 'test')) : append(...args);
  Object.assign(storage, { append: failing });
  return () => Object.assign(storage, { append });
}

function onlineAt({ node, cluster: { epoch: brokerEpoch } }: Life, clientId: string, connection: number) {
  const time = new Date(cluster.clock.wallTime()).toISOString();
  return {
    payload: encodeEvent({ clientId, state: 'online', reason: 'connected', time, connection, node, brokerEpoch }),
  };
}

it.each(SESSIONS)(
  'late events of a %s session are dropped, also from a node whose clock is ahead',
  async (_, session) => {
    const recover = failAppends(b, LOG);
    const { tickets } = b.cluster;
    const connecting = cluster.connect(b, { clientId: 'pump', ...session });
    tickets.highest += 3_600_000;
    await connecting;
    await cluster.connect(a, { clientId: 'pump', ...session });
    await seconds(1);
    recover();
    await seconds(15);
    expect(events()).toEqual(['connected 1']);
    for (const life of [a, b, c]) expect(await retained(life)).toEqual(['connected 1']);
  },
);

it.each([
  ['kill', 1],
  ['kill', 2],
  ['freeze', 1],
  ['freeze', 2],
] as const)('after %s() of node %i, its clients are offline and the others stay online', async (how, node) => {
  const life = node === 1 ? a : b;
  await cluster.connect(life, { clientId: 'pump' });
  await seconds(3);
  cluster[how](life);
  await seconds(how === 'kill' ? 3 : 15);
  expect(events()).toEqual([`connected ${node}`, `node_failure ${node}`]);
  expect(await retained(c, '$presence/#')).toEqual(['connected 3', `node_failure ${node}`]);
});

it('a client that has moved stays online when its former node is found dead', async () => {
  await cluster.connect(a, { clientId: 'pump' });
  await seconds(3);
  failAppends(a, LOG); // so that it reports no takeover
  await cluster.connect(c, { clientId: 'pump' });
  await seconds(3);
  cluster.freeze(a);
  await seconds(20);
  expect(events()).toEqual(['connected 1', 'connected 3']);
});

it('a connection outranks a higher number that a crashed node never passed on', async () => {
  await cluster.connect(c, { clientId: 'pump' });
  await b.storage.append(LOG, [onlineAt(b, 'pump', cluster.clock.wallTime() + 3_600_000)]);
  cluster.kill(b);
  await seconds(12);
  expect(events()).toEqual(['connected 3', 'connected 2', 'node_failure 2', 'connected 3']);
});

it('the successor delivers an event that the publisher had only retained', async () => {
  failAppends(a, 'mqtt/default/messages');
  await cluster.connect(b, { clientId: 'pump' });
  await seconds(3);
  expect([events(), await retained(c)]).toEqual([[], ['connected 2']]);
  cluster.kill(a);
  await seconds(5);
  expect(events()).toEqual(['connected 2']);
});

it('after a crash of all nodes, every client is offline', async () => {
  await cluster.connect(b, { clientId: 'pump' });
  await seconds(1);
  for (const life of [a, b, c]) cluster.kill(life);
  expect(await retained(await cluster.start(2), '$presence/#')).toEqual(['node_failure 3', 'node_failure 2']);
});

it('a rolling restart turns it off, and on again', async () => {
  await backend.disconnect();
  let lives = [a, b, c];
  for (const presence of [false, true]) {
    const restarted: Life[] = [];
    for (const life of lives) {
      await cluster.stop(life);
      const next = await cluster.start(life.node, { presence });
      await cluster.connect(next, { clientId: `device-${life.node}` });
      restarted.push(next);
    }
    await seconds(3);
    lives = restarted;
    for (const life of lives)
      expect(await retained(life, '$presence/#')).toEqual(
        presence ? ['connected 1', 'connected 2', 'connected 3'] : [],
      );
  }
});

it('the clients of a crashed node are reported a page at a time', async () => {
  const count = 3000;
  await b.storage.append(
    LOG,
    Array.from({ length: count }, (_, i) => onlineAt(b, `device-${i}`, 1)),
  );
  await seconds(3);
  const perIteration = [0];
  a.engine.subscribe('$presence/#', () => {
    const before = perIteration.pop() ?? 0;
    perIteration.push(before + 1);
    if (before === 0) cluster.clock.setImmediate(() => perIteration.push(0));
  });
  cluster.kill(b);
  await seconds(5);
  expect((await retained(c, '$presence/#')).filter((entry) => entry === 'node_failure 2')).toHaveLength(count);
  expect(Math.max(...perIteration)).toBe(512);
}, 60_000);

it('a client that connects during a memory alarm has an entry, and the failure of its node is reported', async () => {
  cluster.memoryPressure.set(1, 'critical').set(2, 'high').set(3, 'high');
  await cluster.connect(b, { clientId: 'pump' });
  await seconds(1);
  expect(await retained(c)).toEqual(['connected 2']);
  cluster.kill(b);
  await seconds(15);
  expect(events()).toEqual(['connected 2', 'node_failure 2']);
});
