// The limits on messages and responses that are queued for a client that does not read.

import { describe, expect, it } from '@jest/globals';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { nullLogger } from '@robustmq/stdx/logger';
import { PINGREQ } from '../../src/protocol/encode.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

async function start(options: TestBrokerOptions, filter = 't') {
  const lines: object[] = [];
  const logger = { ...nullLogger, warn: (fields: object | string) => void lines.push(Object(fields)) };
  const broker = await TestBroker.start({ logger, ...options });
  const reader = await broker.connect({ clientId: 'reader', keepAlive: 600 });
  await reader.subscribe(filter, { qos: 1 });
  reader.link.freeze();
  const sender = await broker.connect();
  const send = async (count: number, qos: 0 | 1 = 0) => {
    for (let i = 0; i < count; i++) {
      sender.publish({ topicName: 't', payload: Buffer.alloc(3000), qos });
      if (i % 50 === 0) await broker.idle();
    }
    await broker.idle();
  };
  const dropped = () => broker.broker.stats.messagesDropped.congested;
  return { broker, reader, lines, send, dropped, [Symbol.asyncDispose]: () => broker.close() };
}

describe('QoS 0 for a congested client', () => {
  it.each([
    ['t', { limits: { burstBytesMax: 300 * KiB } }, 'max_burst_size'],
    ['$share/g/t', { limits: { burstBytesMax: 300 * KiB } }, 'max_burst_size'],
    ['t', { engine: { queuedNodeBytesMax: 4 * MiB } }, 'max_node_queued_size'],
  ])('is dropped beyond a limit, counted, and logged with the setting: %s %j', async (filter, options, setting) => {
    await using at = await start(options, filter);
    await at.send(2000);
    at.reader.link.thaw();
    await at.broker.idle();
    expect(at.dropped()).toBeGreaterThan(0);
    expect(at.reader.pending.length + at.dropped()).toBe(2000);
    expect(at.lines).toEqual([expect.objectContaining({ topic: 't', setting: expect.stringContaining(setting) })]);
  });

  it('is dropped when the queue still grows after max_burst, until the client has caught up', async () => {
    await using at = await start({});
    await at.send(300);
    await at.broker.advance('9s');
    await at.send(10);
    expect(at.dropped()).toBe(0);
    await at.broker.advance('2s');
    await at.send(10);
    expect(at.dropped()).toBe(10);
    at.reader.link.thaw();
    await at.broker.idle();
    await at.send(10);
    expect([at.reader.pending.length, at.dropped()]).toEqual([320, 10]);
  });

  it('is queued for one among many receivers', async () => {
    await using at = await start({});
    for (let i = 0; i < 70; i++) await (await at.broker.connect()).subscribe('t');
    await at.send(150);
    at.reader.link.thaw();
    await at.broker.idle();
    expect([at.reader.pending.length, at.broker.broker.stats.messagesDelivered]).toEqual([150, 71 * 150]);
  });
});

it('Messages deferred by pacing are sent before DISCONNECT at shutdown', async () => {
  await using at = await start({});
  at.reader.link.thaw();
  await at.send(30, 1);
  expect(at.reader.pending.length).toBeLessThan(30);
  await at.broker.close();
  expect(at.reader.pending.map(({ type }) => type)).toEqual([...Array(30).fill('publish'), 'disconnect']);
});

it('A client that sends and never reads is paused, and resumed when it reads', async () => {
  await using at = await start({ limits: { outboxHighWaterBytes: 4 * KiB } });
  await at.send(10);
  const pings = Buffer.concat(Array(100).fill(PINGREQ));
  for (let i = 0; i < 30; i++) at.reader.send(pings);
  at.reader.publish({ topicName: 'last' });
  await at.broker.idle();
  expect(at.broker.broker.stats.messagesReceived).toBe(10);
  at.reader.link.thaw();
  await at.broker.idle();
  expect(at.reader.pending).toHaveLength(3010);
  expect(at.broker.broker.stats.messagesReceived).toBe(11);
});
