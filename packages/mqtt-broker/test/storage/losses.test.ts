// Damage affects only the damaged data. A reader continues after permanently lost messages, and an unreadable session
// does not block other sessions.

import { describe, expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import {
  MemoryShardStorage,
  type ReadOptions,
  type ReadResult,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';
import { LossStore } from '../../src/access/index.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

/** Messages 3 to 5 of each message shard and stream are permanently lost. */
class DamagedStorage extends MemoryShardStorage {
  damage: 'none' | 'some' = 'none';

  protected override async _read(shard: ShardId, options: ReadOptions): Promise<ReadResult> {
    const isHeld = this.damage === 'some' && /\/(messages|streams?)\//.test(shard);
    if (isHeld && options.from >= 3 && options.from < 6)
      throw new StorageError('FAILED', 'offsets 3 to 5 cannot be read', { resumeOffset: 6 });
    const found = await super._read(shard, options);
    const records = isHeld && options.from < 3 ? found.records.filter(({ offset }) => offset < 3) : found.records;
    const last = records.at(-1);
    const isCut = records.length < found.records.length && last !== undefined;
    return isCut ? { ...found, records, next: (last.offset + 1) as typeof found.next } : found;
  }
}

async function start(options: Partial<TestBrokerOptions> = {}) {
  const errors: { readonly text: string }[] = [];
  const error = (fields: object | string, text = '') => void errors.push({ ...Object(fields), text });
  const meta = createMemoryMeta();
  const storage = new DamagedStorage({ clock: new ManualClock() });
  const broker = await TestBroker.start({
    meta,
    storage,
    engine: { messageShards: 1 },
    logger: { ...nullLogger, error },
    ...options,
  });
  return { broker, errors, meta, storage, [Symbol.asyncDispose]: () => broker.close() };
}

/** Publishes ten messages to the topic `a`, some of which are permanently lost when the broker restarts. */
async function publishAndDamage({ broker, storage }: Awaited<ReturnType<typeof start>>): Promise<void> {
  const publisher = await broker.connect();
  for (let n = 0; n < 10; n++) publisher.publish({ topicName: 'a', qos: 1 });
  await broker.idle();
  storage.damage = 'some';
  await broker.restart();
}

const sleeper = { clientId: 's', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

describe('After messages are permanently lost', () => {
  it.each(['a', '$share/g/a'])('a session continues, and gets later messages: %s', async (topicFilter) => {
    await using at = await start();
    const before = await at.broker.connect(sleeper);
    await before.subscribe(topicFilter, { qos: 1 });
    before.disconnect();
    const publisher = await at.broker.connect();
    for (let n = 0; n < 10; n++) publisher.publish({ topicName: 'a', payload: String(n), qos: 1 });
    await at.broker.idle();
    at.storage.damage = 'some';
    await at.broker.restart();
    const after = await at.broker.connect(sleeper);
    await at.broker.advance('2s');
    const later = await at.broker.connect();
    later.publish({ topicName: 'a', payload: 'new', qos: 1 });
    await at.broker.idle();
    const got = after.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));
    expect(got).toEqual(['0', '1', '2', '6', '7', '8', '9', 'new']);
  });

  it('a replay continues', async () => {
    await using at = await start({ engine: { messageShards: 1, streams: ['s keep=1d a/#'] } });
    const publisher = await at.broker.connect();
    for (let n = 0; n < 10; n++) publisher.publish({ topicName: 'a/b', payload: String(n), qos: 1 });
    await at.broker.idle();
    at.storage.damage = 'some';
    const reader = await at.broker.connect();
    await reader.subscribe('$replay/earliest/a/#', { qos: 1 });
    await at.broker.idle();
    const got = reader.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));
    expect(got).toEqual(['0', '1', '2', '6', '7', '8', '9']);
  });

  it('the loss is logged once, and counted until an operator confirms it', async () => {
    await using at = await start();
    for (const clientId of ['s1', 's2']) {
      const client = await at.broker.connect({ ...sleeper, clientId });
      await client.subscribe('a', { qos: 1 });
      client.disconnect();
    }
    await publishAndDamage(at);
    for (const clientId of ['s1', 's2']) await at.broker.connect({ ...sleeper, clientId });
    await at.broker.advance('2s');
    expect(at.errors).toMatchObject([
      { from: 3, to: 5, records: 3, text: expect.stringMatching(/^messages are lost/) },
    ]);
    expect(at.broker.broker.stats.lossesUnconfirmed).toBe(1);
    await at.broker.restart();
    expect(at.broker.broker.stats.lossesUnconfirmed).toBe(1);
    const store = new LossStore(at.meta, at.broker.clock);
    expect(await store.confirm()).toMatchObject([{ kind: 'messages', from: 3, to: 6 }]);
    await at.broker.idle();
    expect(at.broker.broker.stats.lossesUnconfirmed).toBe(0);
    expect(at.errors).toHaveLength(1);
  });
});

it('A loss that the metadata rejected is recorded later', async () => {
  await using at = await start();
  const client = await at.broker.connect(sleeper);
  await client.subscribe('a', { qos: 1 });
  client.disconnect();
  await publishAndDamage(at);
  const put = at.meta.put.bind(at.meta);
  at.meta.put = (key, ...given) =>
    key.includes('/losses/')
      ? Promise.reject(new MetaError('UNAVAILABLE', 'failure injected by a test'))
      : put(key, ...given);
  await at.broker.connect(sleeper);
  await at.broker.advance('2s');
  const store = new LossStore(at.meta, at.broker.clock);
  expect(await store.list()).toEqual([]);
  at.meta.put = put;
  await at.broker.advance('10s');
  expect(await store.list()).toMatchObject([{ kind: 'messages', from: 3, to: 6 }]);
  expect(at.errors).toHaveLength(1); // it is logged once
});

it('An unreadable session is quarantined and logged; its client gets a new session, and other clients are served', async () => {
  await using at = await start();
  for (const clientId of ['odd', 'fine']) (await at.broker.connect({ ...sleeper, clientId })).disconnect();
  await at.broker.advance('1s'); // they are recorded as offline
  await at.meta.put('mqtt/default/sessions/odd', Buffer.from('{"v":1,'));
  await at.broker.restart();
  expect(at.errors).toMatchObject([{ clientId: 'odd', text: expect.stringContaining('a session cannot be read') }]);
  expect((await at.broker.connect({ ...sleeper, clientId: 'fine' })).connack.sessionPresent).toBe(true);
  expect((await at.broker.connect({ ...sleeper, clientId: 'odd' })).connack.sessionPresent).toBe(false);
  expect(await new LossStore(at.meta, at.broker.clock).list()).toMatchObject([{ kind: 'session', clientId: 'odd' }]);
  expect(at.broker.broker.stats.lossesUnconfirmed).toBe(1);
});
