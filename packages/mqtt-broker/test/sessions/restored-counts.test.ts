import { expect, it } from '@jest/globals';
import type { Offset, ShardStorage } from '@robustmq/storage-adapter';
import { TestBroker } from '../../src/testing/index.js';

const RESTORED_END = 1.8e15 as Offset;

/** Moves the end of each message shard and stream that has records, as a restore does. */
function addGaps(storage: ShardStorage): void {
  const [describeShard, read] = [storage.describeShard.bind(storage), storage.read.bind(storage)];
  const hasGap = (shard: string, end: number) => end > 0 && /\/(messages|streams)\b/.test(shard);
  storage.describeShard = async (shard) => {
    const found = await describeShard(shard);
    return hasGap(shard, found.end) ? { ...found, end: RESTORED_END } : found;
  };
  storage.read = async (shard, options) => {
    const { end } = await describeShard(shard);
    if (!hasGap(shard, end) || (options?.from ?? 0) < end) return await read(shard, options);
    return { ...(await read(shard, { ...options, from: end })), next: RESTORED_END };
  };
}

it.each([
  ['runs', 3],
  ['runs', 0],
  ['is down', 3],
  ['has yet to start', 3],
  ['has yet to start after two restores', 3],
])(
  'Retention across a restore, while the broker %s, records %i messages [alone: counts records]',
  async (when, queued) => {
    await using broker = await TestBroker.start({ engine: { streams: ['logs logs/#'] } });
    const publish = () => broker.broker.publish({ topicName: 'logs/1', payload: Buffer.from('x'), qos: 1 });
    const pass = async () => {
      for (let second = 0; second < 12; second++) await broker.advance('1s');
    };
    await publish();
    const client = await broker.connect({ clientId: 'offline', properties: { sessionExpiryInterval: 3600 } });
    await client.subscribe('$replay/latest/logs/#', { qos: 1 });
    client.disconnect();
    await broker.idle();
    for (let n = 0; n < queued; n++) await publish();
    await broker.close();
    addGaps(broker.storage);
    if (when.startsWith('has yet to start')) {
      // The gap of a restore that followed another within seconds is too short for a search.
      const earlier = when.endsWith('two restores') ? [{ from: 1 + queued, to: 2_683_984 }] : [];
      const gap = { from: earlier[0]?.to ?? 1 + queued, to: RESTORED_END, earlier };
      await broker.meta.put('mqtt/default/restore-gaps', JSON.stringify({ 'mqtt/default/streams/0-logs': gap }));
    } else {
      await broker.restart();
      await pass();
    }
    if (when === 'is down') await broker.close();
    const describeShard = broker.storage.describeShard.bind(broker.storage);
    broker.storage.describeShard = async (shard) => {
      const found = await describeShard(shard);
      return found.end === RESTORED_END ? { ...found, logStart: RESTORED_END } : found;
    };
    if (when !== 'runs') await broker.restart();
    await pass();
    expect(broker.broker.stats.messagesDiscarded.retention).toBe(queued);
  },
);

it('Message counts exclude the offsets that a restore skipped [alone: counts records]', async () => {
  await using broker = await TestBroker.start({ sysIntervalMs: 10_000, engine: { streams: ['logs logs/#'] } });
  const session = { clientId: 'offline', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  const client = await broker.connect(session);
  await client.subscribe('a', { qos: 1 });
  await client.subscribe('$replay/earliest/logs/#', { qos: 1 });
  client.disconnect();
  await broker.advance('1s');
  for (const topicName of ['a', 'a', 'a', 'logs/1', 'logs/2'])
    await broker.broker.publish({ topicName, payload: Buffer.from('x'), qos: 1, retain: false });
  addGaps(broker.storage);
  await broker.restart();
  await broker.advance('1s');
  expect(await broker.running.admin.bridges.queuedFor('offline')).toBe(5);
  const counts: string[] = [];
  broker.broker.subscribe('$SYS/broker/store/messages/count', ({ payload }) => void counts.push(payload.toString()));
  await broker.advance('10s');
  expect(counts.at(-1)).toBe('5');
});

it('A count from before a restore is an upper bound, since an earlier gap may be too short to find [alone: counts records]', async () => {
  await using broker = await TestBroker.start({ engine: { streams: ['logs logs/#'] } });
  await broker.broker.publish({ topicName: 'logs/1', payload: Buffer.from('x'), qos: 1 });
  await broker.advance('5s');
  const preview = () => broker.running.admin.deletionPreview.ofStreams(['logs keep=1s logs/#']);
  expect(await preview()).toMatchObject([{ messages: 1, isExact: true }]);
  addGaps(broker.storage);
  await broker.restart();
  expect(await preview()).toMatchObject([{ messages: 1, isExact: false }]);
});
