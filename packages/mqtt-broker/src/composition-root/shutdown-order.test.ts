import { expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { parseOffset, type ReadOptions } from '@robustmq/storage-adapter';
import { ClusterFacade } from '../cluster/cluster-facade.js';
import { SilenceWatch } from '../publishing/silence/silence-watch.js';
import { CursorCommitter } from '../sessions/state/cursor-committer.js';
import { TestBroker } from '../testing/index.js';
import { startBroker } from './start-broker.js';

const DAY_SECONDS = 86_400;

/** Excludes the read of the newest record, with which a start checks the clock. */
const isRetainedLoad = (shard: string, { maxRecords = 0 }: Partial<ReadOptions<number>> = {}) =>
  shard.endsWith('/retained') && maxRecords > 1000;

it('A closed broker leaves no repeating or long timer [alone: it counts the timers of the clock]', async () => {
  const broker = await TestBroker.start({ sysIntervalMs: 1000, engine: { watch: ['sensors/#'] } });
  const { admin } = broker.running;
  admin.traces.begin({ id: 't', of: 'topic', value: '#', payloads: false, forMs: DAY_SECONDS * 1000 });
  const payload = Buffer.from('1');
  const will = {
    topicName: 'w',
    payload,
    qos: 1,
    retain: false,
    properties: { willDelayInterval: DAY_SECONDS },
  } as const;
  const session = { cleanStart: false, keepAlive: 3600, will, properties: { sessionExpiryInterval: DAY_SECONDS } };
  await broker.connect(session);
  (await broker.connect(session)).link.cut();
  await broker.broker.publish({
    topicName: 'sensors/1',
    payload,
    qos: 1,
    retain: true,
    messageExpiryInterval: DAY_SECONDS,
  });
  await broker.broker.publish({ topicName: `$delayed/${DAY_SECONDS}/later`, payload, qos: 1 });
  await broker.advance(2000);

  await broker.close();
  await broker.advance(60_000); // one-shot timers may expire
  expect(broker.clock.pendingTimers).toBe(0);
});

it('A failed start leaves no timer [alone: it counts the timers of the clock]', async () => {
  const first = await TestBroker.start();
  const { clock, storage, meta } = first;
  await first.broker.publish({
    topicName: 'a',
    payload: '1',
    qos: 1,
    retain: true,
    messageExpiryInterval: DAY_SECONDS,
  });
  await first.close();
  const createShard = storage.createShard.bind(storage);
  storage.createShard = (name, options) =>
    name.includes('session') ? Promise.reject(new RangeError('disk full')) : createShard(name, options);

  await expect(TestBroker.start({ clock, storage, meta })).rejects.toThrow('disk full');
  await first.advance(60_000);
  expect(clock.pendingTimers).toBe(0);
});

it('A failed start keeps the storage locked until the other stores have stopped loading [alone: it starts without peers]', async () => {
  const first = await TestBroker.start();
  const { clock, storage, meta } = first;
  for (const topicName of ['a', 'b']) await first.broker.publish({ topicName, payload: '1', qos: 1, retain: true });
  await first.close();
  const [read, createShard] = [storage.read.bind(storage), storage.createShard.bind(storage)];
  const heldReads: (() => void)[] = [];
  storage.read = async (shard, options) => {
    if (isRetainedLoad(shard, options)) await new Promise<void>((resolve) => heldReads.push(resolve));
    return await read(shard, { ...options, maxRecords: 1 });
  };
  storage.createShard = (name, options) =>
    name.endsWith('/delayed') ? Promise.reject(new RangeError('disk full')) : createShard(name, options);
  const start = () => startBroker({ listeners: [] }, { clock, storage, meta }).catch((error: unknown) => error);

  const failed = start();
  await first.advance(1000);
  expect(await start()).toMatchObject({ code: 'STORAGE_IN_USE' });
  heldReads[0]?.();
  expect(await failed).toMatchObject({ message: 'disk full' });
  expect(heldReads).toHaveLength(1); // the second page is not read
});

it('A retained store that fails to load deletes no message afterwards [alone: it starts without peers]', async () => {
  const first = await TestBroker.start();
  const { clock, storage, meta } = first;
  await first.broker.publish({ topicName: 'a', payload: 'old', qos: 1, retain: true, messageExpiryInterval: 30 });
  // The memory storage compacts at once. A journal would still have this page.
  const shard = at(await storage.listShards('mqtt/default/retained'), 0);
  const firstPage = await storage.read(shard, { from: parseOffset(0), maxRecords: 1, maxBytes: 1 });
  await first.broker.publish({ topicName: 'a', payload: 'new', qos: 1, retain: true });
  await first.close();
  const read = storage.read.bind(storage);
  storage.read = async (id, options) => {
    if (!isRetainedLoad(id, options)) return await read(id, options);
    if (options?.from !== 0) throw new RangeError('read error');
    return firstPage;
  };

  await expect(startBroker({ listeners: [] }, { clock, storage, meta })).rejects.toThrow('read error');
  await first.advance(120_000);
  storage.read = read;
  await using next = await TestBroker.start({ clock, storage, meta });
  expect(next.broker.stats.retainedMessages).toBe(1);
});

it('A start that fails while it schedules wills leaves no timer, and loses no will [alone: it counts the timers of the clock]', async () => {
  const first = await TestBroker.start();
  const { clock, storage, meta } = first;
  const session = { cleanStart: false, properties: { sessionExpiryInterval: DAY_SECONDS } };
  const payload = Buffer.from('1');
  const will = { topicName: 'w', payload, qos: 1, retain: true, properties: { willDelayInterval: 3600 } } as const;
  await first.connect(session);
  await first.connect({ ...session, will });
  await first.close();
  const onProgress = (text: string) => {
    if (text.startsWith('scheduling wills')) throw new RangeError('interrupted');
  };

  await expect(startBroker({ listeners: [] }, { clock, storage, meta, onProgress })).rejects.toThrow('interrupted');
  await first.advance(60_000);
  expect(clock.pendingTimers).toBe(0);
  await using next = await TestBroker.start({ clock, storage, meta });
  await next.advance(3_600_000);
  expect(next.broker.stats).toMatchObject({ sessions: 2, retainedMessages: 1 });
});

it('A step that throws skips neither the last cursor commit nor leaving the cluster [alone: it counts calls]', async () => {
  const { broker } = await TestBroker.start();
  jest.spyOn(SilenceWatch.prototype, 'close').mockRejectedValueOnce(new RangeError('a bug'));
  const later = [jest.spyOn(CursorCommitter.prototype, 'close'), jest.spyOn(ClusterFacade.prototype, 'close')];
  await expect(broker.close()).rejects.toThrow('a bug');
  for (const step of later) expect(step).toHaveBeenCalled();
  jest.restoreAllMocks();
});
