import { duplexPair } from 'node:stream';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { PRESETS } from '../src/contract/cloud-broker-limits.js';
import { type BridgeSettings, TopicRoutes } from '../src/index.js';
import { checkConnection } from '../src/mqtt/check-connection.js';
import { isBrokerUrl } from '../src/mqtt/dial-socket.js';
import { ScriptedBroker } from './scripted-broker.js';
import { TwoBrokers, texts } from './two-brokers.js';

it.each<[string, ScriptedBroker['answer'], number[]]>([
  [
    '3.1.1 where the other side closes the connection for MQTT 5',
    (_, level) => (level === 5 ? undefined : 0),
    [5, 4, 5, 4],
  ],
  ['MQTT 5 where the network broke the first attempt', (connection) => (connection === 1 ? undefined : 0), [5, 4, 5]],
])('uses %s', async (_, answer, levels) => {
  await using two = await TwoBrokers.start();
  const other = Object.assign(new ScriptedBroker(), { answer });
  await two.startBridge({ out: ['x'] }, { dial: other.dial });
  expect([two.bridge.state.kind, other.levels]).toEqual(['connected', levels]);
});

it.each([
  [0x87, /username or password is wrong/],
  [0x97, /quota exceeded \(0x97\)/],
  [undefined, /before CONNACK in MQTT 5 and 3.1.1: .*TLS/],
])('explains a refused connection: %s', async (code, why) => {
  await using two = await TwoBrokers.start();
  await two.startBridge({ out: ['x'] }, { dial: Object.assign(new ScriptedBroker(), { answer: () => code }).dial });
  expect(two.bridge.state).toMatchObject({ why: expect.stringMatching(why) });
});

it('sends Azure Event Grid no user property in CONNECT', async () => {
  await using two = await TwoBrokers.start();
  const other = new ScriptedBroker();
  await two.startBridge({ out: ['x'], preset: 'azure-event-grid', username: 'ann' }, { dial: other.dial });
  expect(other.connects.map((packet) => packet.includes('bridge-path'))).toEqual([false]);
});

it.each([
  [{}, 'x-amzn-mqtt-ca'],
  [{ username: 'ann' }, 'mqtt'],
  [{ alpn: 'own' }, 'own'],
])('sends an ALPN protocol to AWS IoT Core: %j', async (settings, alpn) => {
  await using two = await TwoBrokers.start();
  const named: unknown[] = [];
  const dial = (_: string, tls: { readonly alpn?: string | undefined }) => {
    named.push(tls.alpn);
    return new ScriptedBroker().dial();
  };
  await two.startBridge({ out: ['x'], preset: 'aws-iot', ...settings }, { dial });
  expect(named).toEqual([alpn]);
});

const CHECKED = {
  ...{ urls: ['mqtt://cloud'], clientId: 'edge-cloud', username: undefined, password: undefined, tls: {} },
  ...{ keepAliveSeconds: 60, clusterId: 'edge', preset: PRESETS.none, pathId: 'edge' },
  ...{ stateTopic: 'link', maximumQoS: 1 as const, sendsRetained: true },
  ...{ out: TopicRoutes.of([]), in: TopicRoutes.of(['x']) },
};

it('a check leaves no session on the remote broker, and keeps that of the bridge', async () => {
  await using two = await TwoBrokers.start();
  await two.startBridge({ in: ['x'] });
  const deps = { clock: new ManualClock(), dial: async () => two.cloud.openStream() };
  expect(await checkConnection(CHECKED, deps)).toContain('it allows the subscription to x');
  await two.cloud.broker.publish({ topicName: 'x', payload: '1', qos: 1 });
  await two.idle();
  expect(two.cloud.broker.stats).toMatchObject({ sessions: 1, retainedMessages: 0 });
  expect([two.bridge.stats.received, two.logged]).toEqual([1, ['a bridge is connected']]);
});

it('a check tells a broker that needs a clean session from a wrong password', async () => {
  const other = new ScriptedBroker();
  const deps = { clock: new ManualClock(), dial: other.dial };
  other.answer = () => ((other.connects.at(-1)?.readUInt8(9) ?? 0) & 2 ? 0 : 0x87);
  await expect(checkConnection(CHECKED, deps)).rejects.toThrow('set clean_session = true');
  expect(await checkConnection({ ...CHECKED, isCleanSession: true }, deps)).toContain(
    'it allows the subscription to x',
  );
  other.answer = () => 0x87;
  await expect(checkConnection(CHECKED, deps)).rejects.toThrow(/^(?!.*clean_session).*password is wrong/);
});

it('with clean_session, queues outbound messages and keeps newer retained ones', async () => {
  await using two = await TwoBrokers.start();
  await two.cloud.broker.publish({ topicName: 'x', payload: 'old', qos: 1, retain: true });
  await two.startBridge({ out: ['x'], in: ['x'], clean_session: true });
  two.cut();
  await two.idle();
  expect(two.cloud.broker.stats.sessions).toBe(0);
  await two.edge.broker.publish({ topicName: 'x', payload: 'new', qos: 1, retain: true });
  await two.advance(10_000);
  const readers = [await two.edge.connect(), await two.cloud.connect()];
  for (const reader of readers) await reader.subscribe('x');
  await two.idle();
  expect([two.bridge.stats.sent, ...readers.map(texts)]).toEqual([1, ['new'], ['new']]);
});

it.each<[number, Partial<BridgeSettings>, boolean]>([
  [4, { out: ['a/#'], in: ['a/+/set'] }, true],
  [4, { out: [`a/+/# -> b/\${1}/\${2}`], in: ['b/c/d/e'] }, true],
  [4, { out: [`a/# -> b/\${1}`], in: ['a/#'] }, false],
  [4, { out: ['a/up/#'], in: ['-a/up/#', 'a/#'] }, false],
  [4, { out: ['-a/down/#', 'a/#'], in: ['a/down/#'] }, false],
  [5, { out: ['a/#'], in: ['a/#'], path: false }, false],
  [5, { out: ['a/#'], in: ['$share/g/a/#'] }, false],
  [5, { out: ['a/#'], in: ['$share/g/a/#'], path: false }, true],
])('with protocol level %d and %j, warns of an echo: %s', async (supported, settings, warns) => {
  await using two = await TwoBrokers.start();
  const other = new ScriptedBroker();
  other.answer = (_, level) => (level === supported ? 0 : undefined);
  await two.startBridge(settings, { dial: other.dial });
  expect([two.bridge.state.kind, two.logged.some((line) => line.includes('can echo'))]).toEqual(['connected', warns]);
});

it.each<Partial<BridgeSettings>>([
  { server_name: 'a' },
  ...[
    { clean_session: true },
    { max_qos: 0 },
    { retain: false },
    { notify_topic: 'a' },
    { notify_local_only: true },
    { protocol_version: '5' as const },
  ].map((one) => ({
    url: ['https://erp.example'],
    ...one,
  })),
])('rejects a setting that would have no effect: %j', async (settings) => {
  await using two = await TwoBrokers.start();
  await expect(two.startBridge({ out: ['x'], ...settings })).rejects.toThrow(
    `${Object.keys(settings).at(-1)} requires`,
  );
});

it.each([
  ...['postgres://ann:se#cret@db/plant', 'mqtt://ann:12#cret@host', 'mqtt://ann:12/cret@host', 'ann:cret@host'],
  ...['kafka://ann:?cret@host', 'https://ann:12#cret@host', 'mqtts://ann:cret@host'],
])('rejects the password in %s without printing it', (url) => {
  expect(() => isBrokerUrl(url)).toThrow(/^(?!.*cret).*contains a password/);
});

it.each([
  ['3.1.1', [4], 'connected'],
  ['5', [5], 'held'],
] as const)('protocol_version = "%s" tries no other version', async (version, levels, state) => {
  await using two = await TwoBrokers.start();
  const other = new ScriptedBroker();
  other.answer = (_, level) => (level === 4 ? 0 : 0x84);
  await two.startBridge({ out: ['a'], protocol_version: version }, { dial: other.dial });
  expect([other.levels, two.bridge.state.kind]).toEqual([levels, state]);
});

it('a CONNECT that times out names protocol_version', async () => {
  await using two = await TwoBrokers.start();
  await two.startBridge({ out: ['a'] }, { dial: async () => duplexPair()[0] });
  await two.advance(30_000);
  expect(two.logged).toEqual([expect.stringContaining('set protocol_version = "3.1.1"')]);
});
