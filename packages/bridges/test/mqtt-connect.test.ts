import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { PRESETS } from '../src/contract/cloud-broker-limits.js';
import { TopicRoutes } from '../src/index.js';
import { checkConnection } from '../src/mqtt/check-connection.js';
import { isBrokerUrl } from '../src/mqtt/dial-socket.js';
import { ScriptedBroker } from './scripted-broker.js';
import { TwoBrokers } from './two-brokers.js';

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

it('a check leaves no session on the remote broker', async () => {
  await using two = await TwoBrokers.start();
  const login = { urls: ['mqtt://cloud'], clientId: 'a', username: undefined, password: undefined, tls: {} };
  const options = { ...login, keepAliveSeconds: 60, notify: true, clusterId: 'edge', preset: PRESETS.none };
  const deps = { clock: new ManualClock(), dial: async () => two.cloud.openStream() };
  expect(await checkConnection({ ...options, in: TopicRoutes.of(['x']) }, deps)).toContain(
    'it allows the subscription to x',
  );
  await two.idle();
  expect(two.cloud.broker.stats).toMatchObject({ sessions: 0, retainedMessages: 0 });
});

it.each([
  ...['postgres://ann:se#cret@db/plant', 'mqtt://ann:12#cret@host', 'mqtt://ann:12/cret@host', 'ann:cret@host'],
  ...['kafka://ann:?cret@host', 'https://ann:12#cret@host', 'mqtts://ann:cret@host'],
])('rejects the password in %s without printing it', (url) => {
  expect(() => isBrokerUrl(url)).toThrow(/^(?!.*cret).*contains a password/);
});
