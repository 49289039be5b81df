import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { TestBroker } from '../../src/testing/index.js';

it('$SYS topics are available to subscribers, refresh every ten seconds, and are not stored [alone: counts records]', async () => {
  await using broker = await TestBroker.start({ meta: createMemoryMeta(), sysIntervalMs: 10_000 });
  const watcher = await broker.connect();
  const read = async (topicName: string) => {
    await watcher.subscribe(topicName);
    const { payload, retain } = await watcher.receive('publish');
    return [payload.toString(), retain];
  };
  expect(await read('$SYS/broker/clients/connected')).toEqual(['0', true]); // as of the start
  const visitors = [await broker.connect(), await broker.connect()];
  for (const visitor of visitors) visitor.disconnect();
  await broker.advance('10s');
  expect(await watcher.receive('publish')).toMatchObject({ payload: Buffer.from('1'), retain: false });
  expect(await read('$SYS/broker/clients/maximum')).toEqual(['3', true]);
  expect(await read('$SYS/broker/retained messages/count')).toEqual(['0', true]);
  expect(broker.broker.stats).toMatchObject({ retainedMessages: 0, retainedBytes: 0, messagesStored: 0 });
  await broker.storage.listShards('').then(async (shards) => {
    for (const shard of shards) expect((await broker.storage.describeShard(shard)).end).toBe(0);
  });
});

it('$SYS topics have the names and units of Mosquitto', async () => {
  await using broker = await TestBroker.start({ meta: createMemoryMeta(), sysIntervalMs: 10_000 });
  const readings = new Map<string, string>();
  broker.broker.subscribe('$SYS/broker/#', ({ topicName, payload }) => {
    readings.set(topicName.slice('$SYS/broker/'.length), payload.toString());
  });
  const sleeper = { cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;
  const away = await broker.connect(sleeper);
  await away.subscribe('a', { qos: 1 });
  away.disconnect();
  const client = await broker.connect();
  await client.subscribe('a');
  for (let n = 0; n < 6; n++) client.publish({ topicName: 'a', payload: '12345', qos: 1 });
  client.publish({ topicName: 'kept', payload: 'x', retain: true });
  await broker.advance('10s');
  const expected = {
    'messages/received': '12', // 2 CONNECT, 2 SUBSCRIBE, 1 DISCONNECT, 7 PUBLISH
    'publish/messages/received': '7',
    'publish/bytes/received': '31',
    'publish/messages/sent': '6',
    'publish/bytes/sent': '30',
    'messages/sent': '16', // 2 CONNACK, 2 SUBACK, 6 PUBACK, 6 PUBLISH
    'store/messages/count': '7', // six are queued for a session, one is retained
    'clients/disconnected': '1',
    'clients/inactive': '1',
    'subscriptions/count': '2',
  };
  expect(Object.fromEntries(Object.keys(expected).map((name) => [name, readings.get(name)]))).toEqual(expected);
  // 7 in ten seconds is 42 a minute. The averages weight that by 1 - e^(-10/60), 1 - e^(-10/300) and 1 - e^(-10/900).
  const load = ['1min', '5min', '15min'].map((span) => readings.get(`load/publish/received/${span}`));
  expect(load).toEqual(['6.45', '1.38', '0.46']);
  await broker.advance('10s'); // nothing more arrived
  expect(readings.get('load/publish/received/1min')).toBe('5.46');
});
