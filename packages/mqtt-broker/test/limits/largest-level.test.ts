// With quotas, one customer cannot use up the retained or delayed messages of all.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const quotas = { any: { connectionsMax: 100 } };
const retained = { prefix: '', retain: true };
const delayed = { prefix: '$delayed/60/', retain: false };

let topics = 0;
/** Publishes on new topics until one is refused, and returns the number of accepted messages. */
async function fill(client: TestClient, level: string, { prefix = '', retain = false, bytes = 1, most = 1000 }) {
  for (let count = 0; count < most; count++) {
    const topicName = `${prefix}${level}/${String(topics++).padStart(6, '0')}`;
    client.publish({ topicName, payload: Buffer.alloc(bytes, count), qos: 1, retain });
    if ((await client.receive('puback')).reasonCode === 0x97) return count;
  }
  return most;
}

describe.each([
  ['the number of retained messages', retained, { engine: { retainedMessagesMax: 100 } }],
  ['the size of retained messages', { ...retained, bytes: 10 * KiB }, { engine: { retainedBytesMax: 1015 * KiB } }],
  ['the memory of retained messages', { ...retained, bytes: 10 * KiB }, { memoryLimitBytes: 8.3 * MiB }],
  ['the number of delayed messages', delayed, { engine: { delayedMessagesMax: 100 } }],
  ['the size of delayed messages', { ...delayed, bytes: 10 * KiB }, { engine: { delayedBytesMax: 1010 * KiB } }],
])('The limit on %s', (_, kind, options) => {
  it('keeps its last tenth for the other first levels, also after a restart', async () => {
    const clock = new ManualClock();
    const stores = { meta: createMemoryMeta({ clock }), storage: new MemoryShardStorage({ clock }) };
    const start = () => TestBroker.start({ ...options, ...stores, clock, quotas });
    {
      await using first = await start();
      expect([90, 91]).toContain(await fill(await first.connect(), 'acme', kind));
    }
    await using second = await start();
    const client = await second.connect();
    expect(await fill(client, 'acme', kind)).toBe(0);
    expect([9, 10]).toContain(await fill(client, 'globex', kind));
  });

  it('refuses only the level that is largest now', async () => {
    await using broker = await TestBroker.start({ ...options, quotas });
    const client = await broker.connect();
    await fill(client, 'acme', { ...kind, most: 47 });
    expect(await fill(client, 'apex', kind)).toBe(47);
    expect(await fill(client, 'globex', { ...kind, most: 2 })).toBe(2);
  });

  it('is wholly usable without quotas', async () => {
    await using broker = await TestBroker.start(options);
    expect(await fill(await broker.connect(), 'acme', kind)).toBeGreaterThanOrEqual(99);
  });
});

it('keeps the retained topics of the largest level current, but does not let them grow', async () => {
  await using broker = await TestBroker.start({ engine: { retainedBytesMax: 1000 * KiB }, quotas });
  const client = await broker.connect();
  const update = async (bytes: number) => {
    client.publish({ topicName: 'acme/picture', payload: Buffer.alloc(bytes, 1), qos: 1, retain: true });
    return (await client.receive('puback')).reasonCode;
  };
  expect([await update(910 * KiB), await update(910 * KiB + 100), await update(950 * KiB)]).toEqual([0, 0, 0x97]);
  expect([await update(KiB), await update(950 * KiB)]).toEqual([0, 0]);
});

it('admits the largest level again once its delayed messages are published', async () => {
  await using broker = await TestBroker.start({ engine: { delayedMessagesMax: 100 }, quotas });
  const client = await broker.connect({ keepAlive: 0 });
  expect(await fill(client, 'acme', delayed)).toBe(90);
  await broker.advance('61s');
  expect(await fill(client, 'globex', delayed)).toBe(90);
  expect(await fill(client, 'acme', delayed)).toBe(10);
});
