// [alone: a large load]

import { describe, expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

it('A message that is too large for a batch in only one protocol version reaches every subscriber once', async () => {
  await using broker = await TestBroker.start({});
  const versions = [4, 4, 4, 4, 5, 5, 5, 5] as const; // enough for a batch
  const readers = await Promise.all(versions.map((version) => broker.connect({ version })));
  for (const reader of readers) await reader.subscribe('t');
  const writer = await broker.connect();
  const userProperties = [['reason', 'x'.repeat(5000)]] as const; // MQTT 3.1.1 has none
  writer.publish({ topicName: 't', payload: 'large', properties: { userProperties } });
  writer.publish({ topicName: 't', payload: 'small' });
  await broker.idle();
  const payloads = readers.map((reader) =>
    reader.take().map((packet) => (packet.type === 'publish' ? String(packet.payload) : packet.type)),
  );
  expect(payloads).toEqual(versions.map(() => ['large', 'small']));
  expect(broker.broker.stats.messagesDelivered).toBe(2 * versions.length);
});

it('A large fan-out does not overtake the QoS 0 messages that wait behind a QoS 2 message', async () => {
  await using broker = await TestBroker.start();
  for (let n = 0; n < 10; n++) await (await broker.connect()).subscribe('wide');
  const device = await broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
  await device.subscribe(['wide', 'narrow'], { qos: 2 });
  const publish = (topicName: string, payload: string, qos: 0 | 2 = 0) =>
    broker.broker.publish({ topicName, payload, qos });
  await publish('narrow', 'QoS 2', 2);
  const large = 'too large for a batch'.padEnd(5000, '.');
  for (const payload of ['1', large, '3']) void publish('wide', payload);
  await broker.idle();
  const received = device.take().map((packet) => packet.type === 'publish' && `${packet.payload}`);
  expect(received).toEqual(['QoS 2', '1', large, '3']);
});

describe.each([1, 10])('While a QoS 2 message waits for the session log, with %i subscribers', (count) => {
  async function start() {
    const broker = await TestBroker.start();
    const panel = await broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
    await panel.subscribe(['orders', 'progress', 'alarm'], { qos: 2 });
    for (let n = 1; n < count; n++) await (await broker.connect()).subscribe(['orders', 'progress', 'alarm']);
    // Its client id is also a topic, and must not be mistaken for one.
    const sensor = await broker.connect({ clientId: 'orders' });
    const office = await broker.connect({ clientId: 'office' });
    sensor.publish({ topicName: 'settings', payload: 'retained', retain: true });
    let release = () => {};
    broker.broker.subscribe('orders', ({ qos }) => {
      if (qos === 2) release = broker.holdAppends(); // the message is stored, and its packet id is not
    });
    office.publish({ topicName: 'orders', payload: 'order', qos: 2 });
    await office.receive('pubrec');
    const received = async () => {
      await broker.idle();
      return panel.take().map((packet) => packet.type === 'publish' && `${packet.payload}`);
    };
    return Object.assign(broker, { panel, sensor, office, received, release: () => release() });
  }

  it('a QoS 0 message waits only behind its publisher or its topic', async () => {
    await using test = await start();
    const { sensor, office } = test;
    sensor.publish({ topicName: 'alarm', payload: 'unrelated' });
    office.publish({ topicName: 'progress', payload: 'same publisher' });
    expect(await test.received()).toEqual(['unrelated']);
    sensor.publish({ topicName: 'progress', payload: 'same topic' });
    sensor.publish({ topicName: 'alarm', payload: 'behind that' });
    expect(await test.received()).toEqual([]);
    test.release();
    expect(await test.received()).toEqual(['order', 'same publisher', 'same topic', 'behind that']);
  });

  it('a retained message is ordered relative to all', async () => {
    await using test = await start();
    await test.panel.subscribe('settings');
    expect(await test.received()).toEqual([]);
    (await test.connect()).publish({ topicName: 'alarm', payload: 'live' });
    expect(await test.received()).toEqual([]);
    test.release();
    expect(await test.received()).toEqual(['order', 'retained', 'live']);
  });
});
