import { expect, it } from '@jest/globals';
import { TwoBrokers, texts } from './two-brokers.js';

it('the connection state is published on the remote broker', async () => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect();
  await reader.subscribe('$SYS/broker/connection/plant7/state');
  const states = () => reader.take().flatMap((packet) => (packet.type === 'publish' ? [String(packet.payload)] : []));
  const bridge = await two.startBridge({ out: ['#'], client_id: 'plant7', notify: true });
  expect(states()).toEqual(['1']);
  await two.advance(6_000); // the previous connection's will would have arrived by now
  expect(states()).toEqual(['1']);
  two.isLineUp = false;
  two.cut();
  await two.idle();
  expect(states()).toEqual(['0']);
  two.isLineUp = true;
  await two.advance(10_000);
  expect(new Set(states())).toEqual(new Set(['1']));
  await bridge.close();
  await two.idle();
  expect(states()).toEqual(['0']);
});

it('the connection state is retained on the local broker, and a stale state is replaced', async () => {
  await using two = await TwoBrokers.start();
  const topicName = '$SYS/broker/connection/plant7/state';
  await two.edge.broker.publish({ topicName, payload: '1', qos: 1, retain: true });
  const retained = async () => {
    const reader = await two.edge.connect();
    await reader.subscribe(topicName);
    return String((await reader.receive('publish')).payload);
  };
  two.isLineUp = false;
  const bridge = await two.startBridge({ out: ['#'], client_id: 'plant7', notify: true });
  expect(await retained()).toBe('0');
  two.isLineUp = true;
  await two.advance(10_000);
  expect(await retained()).toBe('1');
  await bridge.close();
  await two.idle();
  expect(await retained()).toBe('0');
});

it('notify_topic has the state on both brokers, and routes that match it forward no outdated state', async () => {
  await using two = await TwoBrokers.start();
  const readers = [await two.edge.connect({ keepAlive: 0 }), await two.cloud.connect({ keepAlive: 0 })];
  for (const reader of readers) await reader.subscribe('barn/link');
  await two.startBridge({ out: ['barn/#'], in: ['barn/#'], notify: true, notify_topic: 'barn/link' });
  await two.advance(10_000);
  expect(readers.map(texts)).toEqual([
    ['0', '1'],
    ['1', '1'],
  ]);
  two.cut();
  await two.idle();
  expect(readers.map(texts)).toEqual([['0'], ['0']]);
  await two.advance(20_000);
  expect(readers.map(texts)).toEqual([['1'], ['1', '1']]);
  for (const { running } of [two.edge, two.cloud])
    expect(String(running.admin.topic('barn/link').retained?.payload)).toBe('1');
});

it('notify_local_only keeps the state and the will from the remote broker', async () => {
  await using two = await TwoBrokers.start();
  const readers = [await two.edge.connect(), await two.cloud.connect()];
  for (const reader of readers) await reader.subscribe('link');
  await two.startBridge({ out: ['#'], notify: true, notify_topic: 'link', notify_local_only: true });
  await two.advance(10_000);
  two.cut();
  await two.idle();
  expect(readers.map(texts)).toEqual([['0', '1', '0'], []]);
});
