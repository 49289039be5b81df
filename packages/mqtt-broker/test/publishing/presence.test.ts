// Presence on one broker.
// [alone: an idle peer would publish the events; cluster-presence.test.ts covers clusters]

import { afterEach, expect, it } from '@jest/globals';
import { MqttClient } from 'mqtt';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { type PresenceEvent, presenceTopic } from '../../src/publishing/presence/presence-event.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/test-broker.js';
import type { TestClient } from '../../src/testing/test-client.js';

const PERSISTENT = { cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
const FORGED = { topicName: '$presence/pump', payload: Buffer.from('forged'), qos: 1, retain: true } as const;

let broker: TestBroker;

async function start(options: TestBrokerOptions = {}): Promise<void> {
  broker = await TestBroker.start({ ...options, engine: { presence: true, ...options.engine } });
}

async function restartWith(presence: boolean): Promise<void> {
  await broker.close();
  await start({ clock: broker.clock, storage: broker.storage, meta: broker.meta, engine: { presence } });
}

afterEach(() => broker.close());

async function seconds(count: number): Promise<void> {
  for (let i = 0; i < 2 * count; i++) await broker.advance(500);
}

async function retained() {
  await seconds(1);
  return (await broker.running.admin.retained.list({ filter: '$presence/#', limit: 100 })).messages;
}

const parse = ({ payload }: { readonly payload: Buffer }): PresenceEvent => JSON.parse(payload.toString());
const summary = ({ clientId, state, reason }: PresenceEvent) => `${clientId} ${state} ${reason}`;
const entries = async () => (await retained()).map(parse).map(summary);

async function received(client: TestClient) {
  await seconds(1);
  return client.take().flatMap((packet) => (packet.type === 'publish' ? [packet] : []));
}

async function backend(topicFilter = '$presence/pump'): Promise<TestClient> {
  const client = await broker.connect({ clientId: 'backend', ...PERSISTENT });
  await client.subscribe(topicFilter, { qos: 1 });
  return client;
}

it.each([
  ['clean', {}],
  ['persistent', PERSISTENT],
])('reports each connection of a %s session in order, with the reason for its end', async (_, session) => {
  await start();
  const watcher = await backend();
  const connect = (keepAlive = 0) => broker.connect({ clientId: 'pump', keepAlive, ...session });
  (await connect()).disconnect();
  await seconds(1);
  (await connect()).link.cut();
  await seconds(1);
  (await connect()).send(Buffer.of(0, 0));
  await seconds(1);
  await connect();
  await connect(1);
  await seconds(4);
  const events = (await received(watcher)).map(parse);
  const ends = ['disconnected', 'connection_lost', 'closed_by_server', 'taken_over', 'keep_alive_timeout'];
  expect(events.map(summary)).toEqual(ends.flatMap((end) => ['pump online connected', `pump offline ${end}`]));
  const numbers = events.map(({ connection }) => connection);
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b).flatMap((number) => [number, number]));
});

it('retains a QoS 1 message for any client id, at a topic of its own', async () => {
  await start();
  const ids = ['a/b', 'a%2Fb', '+', '#', 'é $', '/'.repeat(30_000), `${'/'.repeat(30_000)}x`];
  const time = new Date(broker.clock.wallTime()).toISOString();
  for (const clientId of ids) await broker.connect({ clientId });
  await seconds(1);
  const messages = (await received(await backend('$presence/+'))).filter((one) => parse(one).clientId !== 'backend');
  expect(messages.map((one) => parse(one).clientId).sort()).toEqual(ids.sort());
  for (const one of messages) expect([one.qos, one.retain, parse(one).time]).toEqual([1, true, time]);
  expect(presenceTopic('a/b+#%')).toBe('$presence/$a%2Fb%2B%23%25');
});

it.each([
  ['kill', 'node_failure'],
  ['restart', 'server_shutdown'],
] as const)('after %s(), all clients are offline, and a persistent subscriber is told', async (how, reason) => {
  await start();
  await backend();
  await broker.connect({ clientId: 'pump' });
  await seconds(3);
  await broker[how]();
  expect(await entries()).toEqual([`backend offline ${reason}`, `pump offline ${reason}`]);
  const events = await received(await broker.connect({ clientId: 'backend', ...PERSISTENT }));
  expect(events.map(parse).map(summary).at(-1)).toBe(`pump offline ${reason}`);
});

it('admits clients during a storage outage, and reports their events afterwards', async () => {
  await start();
  const watcher = await backend();
  broker.failAppends('DISK_FULL');
  (await broker.connect({ clientId: 'pump' })).disconnect();
  await seconds(12);
  await broker.connect({ clientId: 'pump' });
  expect(await received(watcher)).toEqual([]);
  broker.failAppends(undefined);
  await seconds(2);
  expect((await received(watcher)).map((one) => parse(one).state)).toEqual(['online', 'offline', 'online']);
});

it('bounds the events that wait for storage, and reports the open connections afterwards', async () => {
  await start();
  const before = await broker.connect({ clientId: 'before' });
  await seconds(1);
  broker.failAppends('DISK_FULL');
  for (let i = 0; i < 450; i++) await broker.connect({ clientId: '"'.repeat(50_000) });
  (await broker.connect({ clientId: 'brief' })).disconnect();
  await broker.connect({ clientId: 'pump' });
  before.disconnect();
  await seconds(1);
  broker.failAppends(undefined);
  await seconds(60);
  expect((await entries()).slice(1)).toEqual(['before offline disconnected', 'pump online connected']);
}, 60_000);

it('deletes only offline entries, and still delivers their events to an offline subscriber', async () => {
  await start({ engine: { presenceExpirySeconds: 20, retainedAgeSecondsMax: 2 } });
  (await backend()).disconnect();
  (await broker.connect({ clientId: 'pump' })).disconnect();
  await broker.connect({ clientId: 'valve', keepAlive: 0 });
  await seconds(15);
  expect(await entries()).toHaveLength(3);
  await seconds(15);
  expect(await entries()).toEqual(['valve online connected']);
  const events = await received(await broker.connect({ clientId: 'backend', ...PERSISTENT }));
  expect(events.map((one) => one.payload.length > 0 && parse(one).state)).toEqual(['online', 'offline', false]);
});

it('at the retained limit, keeps the entries of connected clients, and deletes those of offline ones', async () => {
  await start({ engine: { retainedMessagesMax: 1 } });
  const watcher = await backend();
  await seconds(1);
  const pump = await broker.connect({ clientId: 'pump', keepAlive: 0 });
  await seconds(20);
  expect(await received(watcher)).toHaveLength(1);
  expect(await entries()).toEqual(['backend online connected', 'pump online connected']);
  pump.link.cut();
  await seconds(7);
  expect((await received(watcher)).map((one) => one.payload.length > 0 && parse(one).state)).toEqual([
    'offline',
    false,
  ]);
  expect(await entries()).toEqual(['backend online connected']);
});

it('leaves the retained limit to the messages of clients', async () => {
  await start({ engine: { retainedMessagesMax: 2 } });
  const codes = [];
  for (const clientId of ['a', 'b', 'c']) {
    const client = await broker.connect({ clientId, keepAlive: 0 });
    await seconds(1);
    client.publish({ ...FORGED, topicName: `status/${clientId}` });
    await broker.idle();
    codes.push(client.take().some((one) => 'reasonCode' in one && one.reasonCode === ReasonCode.quotaExceeded));
  }
  expect(codes).toEqual([false, false, true]);
});

it('cannot be forged by a publish, a delay, a rewrite, a will, a bridge or the application', async () => {
  await start({ rewrite: ['publish old/pump -> $presence/pump'] });
  const client = await broker.connect({ clientId: 'pump' });
  for (const topicName of ['$presence/pump', '$delayed/1/$presence/pump', 'old/pump']) {
    client.publish({ ...FORGED, topicName });
    await broker.idle();
    expect(client.take()).toMatchObject([{ type: 'puback', reasonCode: ReasonCode.notAuthorized }]);
    const forger = broker.open();
    await forger.connect({ clientId: 'forger', will: { ...FORGED, topicName, properties: undefined } });
    forger.link.cut();
  }
  for (const topicName of ['$presence/pump', '$delayed/0/$presence/pump'])
    await expect(broker.broker.publish({ ...FORGED, topicName })).rejects.toThrow('reserved for the broker');
  const link = broker.running.openLink();
  if (link === undefined) throw new Error('the broker is closed');
  const bridge = new MqttClient(() => link, { clientId: '$bridge/b', protocolVersion: 5, reconnectPeriod: 0 });
  await expect(bridge.publishAsync(FORGED.topicName, 'forged', { qos: 1 })).rejects.toThrow('Not authorized');
  await bridge.endAsync(true);
  await seconds(1);
  expect((await entries()).filter((entry) => !entry.startsWith('forger'))).toEqual(['pump online connected']);
});

it('is subject to the access rules', async () => {
  await start({ auth: { acl: { default: 'allow', rules: ['allow subscribe $presence/pump', 'deny all #'] } } });
  await broker.connect({ clientId: 'valve' });
  const watcher = await backend('$presence/#');
  await broker.connect({ clientId: 'pump' });
  expect((await received(watcher)).map(({ topicName }) => topicName)).toEqual(['$presence/pump']);
});

it('while off, stores nothing and leaves the topics to clients; turning it on or off removes what would be wrong', async () => {
  await start({ engine: { presence: false } });
  const client = await broker.connect({ clientId: 'pump' });
  client.publish(FORGED);
  client.publish({ ...FORGED, topicName: '$delayed/30/$presence/pump' });
  await seconds(1);
  await restartWith(false);
  expect(await retained()).toHaveLength(1);
  expect(await broker.storage.listShards('mqtt/default/presence')).toEqual([]);
  await restartWith(true);
  expect(await retained()).toEqual([]);
  const watcher = await backend();
  await seconds(15);
  expect(await received(watcher)).toEqual([]);
  expect(await entries()).toEqual(['backend online connected']);
  await restartWith(false);
  expect(await retained()).toEqual([]);
});

it('leaves no timer behind', async () => {
  await start();
  await backend();
  await broker.close();
  await seconds(60);
  expect(broker.clock.pendingTimers).toBe(0);
});
