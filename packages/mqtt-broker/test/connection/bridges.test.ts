// Other brokers as clients: the behaviour and expectations of a Mosquitto bridge with default settings.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { AccessStore } from '../../src/access/index.js';
import { TestBroker } from '../../src/testing/index.js';

const STATE = '$SYS/broker/connection/home/state';
const stateWill = { topicName: STATE, payload: Buffer.from('0'), qos: 1, retain: true, properties: undefined } as const;

describe.each([3, 4, 5] as const)('A bridge that speaks MQTT version %i', (version) => {
  const bridge = version !== 5; // MQTT 5 has subscription options instead of the flag

  it.each([{}, { auth: { acl: { rules: [`allow publish $SYS/broker/connection/\${clientid}/state`] } } }])(
    'publishes its connection state to its own topic: %j',
    async (options) => {
      await using broker = await TestBroker.start({ meta: createMemoryMeta(), ...options });
      const client = await broker.connect({ version, bridge, clientId: 'home', will: stateWill });
      client.publish({ topicName: STATE, payload: '1', qos: 1, retain: true });
      await client.receive('puback');
      const seen: string[] = [];
      broker.broker.subscribe('$SYS/broker/connection/+/state', ({ payload }) => void seen.push(payload.toString()));
      client.link.cut();
      await broker.idle();
      expect(seen).toEqual(['0']);
    },
  );

  it.each(['allow all #', 'deny publish $SYS/#'])('connects without its will and its state under %s', async (rule) => {
    const warnings: unknown[] = [];
    const note = (...line: unknown[]) => void warnings.push(line.at(-1));
    const logger = { ...nullLogger, info: note, warn: note, child: () => logger };
    await using broker = await TestBroker.start({ logger, auth: { acl: { rules: [rule] } } });
    const seen: string[] = [];
    broker.broker.subscribe(STATE, ({ payload }) => void seen.push(payload.toString()));
    const client = await broker.connect({ version, clientId: 'home', will: stateWill });
    client.publish({ topicName: STATE, payload: '1', qos: 1, retain: true });
    await client.receive('puback');
    client.link.cut();
    await broker.idle();
    expect(seen).toEqual([]);
    expect(warnings).toContainEqual(expect.stringMatching(/without its will.*reconnect.*allow publish .*\/state/));
  });

  it('retains its state for later subscribers, also across a broker restart', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const client = await broker.connect({ version, bridge, clientId: 'home' });
    client.publish({ topicName: STATE, payload: '1', qos: 1, retain: true });
    await client.receive('puback');
    await broker.restart();
    const watcher = await broker.connect();
    await watcher.subscribe('$SYS/broker/connection/#');
    expect(await watcher.receive('publish')).toMatchObject({ payload: Buffer.from('1'), retain: true });
  });
});

it('A bridge removes or replaces the state that the application has published for it', async () => {
  await using broker = await TestBroker.start({ meta: createMemoryMeta() });
  const client = await broker.connect({ clientId: 'home' });
  const retained: number[] = [];
  for (const payload of ['', '1']) {
    await broker.broker.publish({ topicName: STATE, payload: Buffer.from('?'), qos: 0, retain: true });
    client.publish({ topicName: STATE, payload, qos: 1, retain: true });
    await client.receive('puback');
    retained.push(broker.broker.stats.retainedMessages);
  }
  expect(retained).toEqual([0, 1]); // the state counts toward no limit
});

it('A client with the bridge flag connects without its will if its state topic is denied', async () => {
  const meta = createMemoryMeta();
  const store = new AccessStore(meta);
  await store.setRules('state', ['deny publish $SYS/#']);
  await using broker = await TestBroker.start({ meta });
  const seen: string[] = [];
  broker.broker.subscribe(STATE, ({ payload }) => void seen.push(payload.toString()));
  const client = await broker.connect({ version: 4, bridge: true, clientId: 'home', will: stateWill });
  await store.setRules('state', ['allow all #']);
  await broker.idle();
  client.link.cut();
  await broker.idle();
  expect(seen).toEqual([]);
  const other = await broker.open({ version: 4 }).connect({ bridge: true, clientId: 'other', will: stateWill });
  expect(other.reasonCode).not.toBe(0);
});

describe('The bridge flag', () => {
  it('implies No Local and Retain As Published', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const client = await broker.connect({ version: 4, bridge: true });
    await client.subscribe('#', { qos: 1 });
    client.publish({ topicName: 'home', payload: 'mine' });
    const other = await broker.connect();
    other.publish({ topicName: 'cloud', payload: 'theirs', retain: true });
    other.publish({ topicName: 'cloud', payload: 'now' });
    await broker.idle();
    expect(client.take()).toMatchObject([
      { topicName: 'cloud', payload: Buffer.from('theirs'), retain: true },
      { topicName: 'cloud', payload: Buffer.from('now'), retain: false },
    ]);
  });

  it.each([4, 5] as const)('never returns own retained messages, like No Local: version %i', async (version) => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const connectAndRetain = async (topicName: string) => {
      const client = await broker.connect({ version, bridge: version === 4, clientId: 'site', keepAlive: 0 });
      await broker.advance('1s');
      client.publish({ topicName, payload: 'on', qos: 1, retain: true });
      await client.receive('puback');
      return client;
    };
    await connectAndRetain('earlier'); // the site may have changed it since, and dropped the change
    await broker.broker.publish({ topicName: 'central', payload: 'on', retain: true, qos: 0 });
    const client = await connectAndRetain('current');
    await client.subscribe('#', { noLocal: version === 5 });
    await broker.idle();
    await broker.advance('11m');
    expect(client.take()).toMatchObject([{ topicName: 'central', retain: true }]);
  });

  it('does not change shared subscriptions', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const client = await broker.connect({ version: 4, bridge: true });
    expect((await client.subscribe(['$share/g/a', '$queue/b'])).reasonCodes).toEqual([0, 0]);
    client.publish({ topicName: 'a', payload: 'mine' });
    expect(await client.receive('publish')).toMatchObject({ topicName: 'a' });
  });
});

describe('Topics that begin with $ and are not the broker’s', () => {
  const TOPIC = '$aws/things/pump/shadow/update';

  it('work like any topic, except for wildcards at the first level [MQTT-4.7.2-1]', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const [all, exact, below] = [await broker.connect(), await broker.connect(), await broker.connect()];
    await all.subscribe(['#', '+/things/#']);
    await exact.subscribe(TOPIC);
    await below.subscribe('$aws/#');
    const device = await broker.connect();
    device.publish({ topicName: TOPIC, payload: 'x', qos: 1, retain: true });
    expect((await device.receive('puback')).reasonCode).toBe(0);
    await broker.idle();
    expect([all, exact, below].map((client) => client.take().length)).toEqual([0, 1, 1]);
    await device.subscribe('$aws/things/+/shadow/update');
    expect(await device.receive('publish')).toMatchObject({ topicName: TOPIC, retain: true });
  });

  it.each([
    [['deny all $aws/#'], 0x87],
    [['deny all #'], 0x87],
    [['allow all #'], 0x87],
    [['allow all $aws/#'], 0],
    [['deny all aws/#', 'allow all $aws/#'], 0],
  ])('follow the access rules: %j', async (rules, reasonCode) => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta(), auth: { acl: { rules } } });
    const device = await broker.connect();
    expect((await device.subscribe('$aws/things/#', { noLocal: true })).reasonCodes).toEqual([reasonCode]);
    device.publish({ topicName: TOPIC, qos: 1 });
    expect((await device.receive('puback')).reasonCode).toBe(reasonCode);
  });
});

describe('$queue/<filter>', () => {
  it('is a shared subscription, the same as $share/$queue/<filter>', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const workers = [await broker.connect(), await broker.connect({ version: 4 })];
    for (const worker of workers) await worker.subscribe('$queue/jobs/+', { qos: 1 });
    const third = await broker.connect();
    await third.subscribe('$share/$queue/jobs/+', { qos: 1 });
    const publisher = await broker.connect();
    for (let n = 0; n < 9; n++) publisher.publish({ topicName: 'jobs/a', payload: String(n), qos: 1 });
    await broker.idle();
    const counts = [...workers, third].map((worker) => worker.take().length);
    expect(counts.reduce((sum, count) => sum + count, 0)).toBe(9);
    expect(Math.min(...counts)).toBeGreaterThan(0);
  });

  it('is unsubscribed with the same spelling', async () => {
    await using broker = await TestBroker.start({ meta: createMemoryMeta() });
    const worker = await broker.connect();
    await worker.subscribe('$queue/jobs');
    expect((await worker.unsubscribe('$queue/jobs')).reasonCodes).toEqual([0]);
  });
});
