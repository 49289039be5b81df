// Erasure of stored messages: streams, the shared log, and retained and delayed messages.

import { describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, parseOffset, StorageError } from '@robustmq/storage-adapter';
import type { AskBrokers } from '../../src/operations/erasure/erasure-types.js';
import { PacketType } from '../../src/protocol/packets.js';
import { resumeOffset } from '../../src/protocol/stream-checkpoint.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { countsOf, ErasureFixture, PERSISTENT, shardsWith } from '../support/erasure-fixture.js';
import { TroubledStorage } from '../support/troubled-storage.js';

const fixture = new ErasureFixture();
const WITH_STREAM = { engine: { streams: [{ name: 'data', topicFilter: 'data/#' }] } };
const PAGE = { limit: 100, payloadBytesMax: 100 };

/** Offsets 0, 2 and 4 are the first, a middle and the last record. */
async function publishMixed(level: string): Promise<void> {
  for (const [i, who] of ['acme', 'other', 'acme', 'other', 'acme'].entries())
    await fixture.publish(`${level}/${who}/1`, `${who === 'acme' ? 'secret' : 'keep'} ${i}`);
}

describe('streams and the shared log', () => {
  it('lose the matches, and keep the offsets of the others, also after a crash', async () => {
    const test = await fixture.start(WITH_STREAM);
    await fixture.subscribeOffline('device', 'cmd/#');
    await fixture.subscribeOffline('reader', 'data/#');
    await publishMixed('data');
    await publishMixed('cmd');
    expect(countsOf(await fixture.erase('+/acme/#'))).toEqual({ data: 3, log: 3 });
    expect(await shardsWith(test.storage, 'secret')).toEqual([]);
    await fixture.publish('data/acme/1', 'later');
    expect(await fixture.queueOf('device')).toEqual(['keep 1', 'keep 3']);
    await test.kill();
    expect(await fixture.stream('data/#')).toEqual(['1 keep 1', '3 keep 3', '5 later']);
    expect(await fixture.queueOf('reader')).toEqual(['keep 1', 'keep 3', 'later']);
    expect(fixture.discards.map(({ queue, cause, messages }) => [queue, cause, messages])).toEqual([
      ['mqtt/default/messages/0', 'operator', 3],
      ['data', 'operator', 3],
    ]);
  });

  it('show no stand-in to an operator, and report nothing as unreadable', async () => {
    const test = await fixture.start(WITH_STREAM);
    await fixture.subscribeOffline('reader', 'data/#');
    await publishMixed('data');
    await fixture.erase('data/acme/#');
    const page = await test.running.admin.streams.messages({ name: 'data', order: 'asc', ...PAGE });
    expect(page).toMatchObject({ messages: [{ offset: 1 }, { offset: 3 }], hasUnreadable: false });
    expect((await test.running.admin.queue('reader', PAGE))?.messages.map(({ payload }) => String(payload))).toEqual([
      'keep 1',
      'keep 3',
    ]);
    expect(test.broker.stats.lossesUnconfirmed).toBe(0);
  });

  it('are only counted by a dry run', async () => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    await fixture.publish('state/acme', 'secret value', { retain: true });
    await fixture.publish('$delayed/60/cmd/acme', 'secret command');
    const writes = [jest.spyOn(test.storage, 'append'), jest.spyOn(test.storage, 'eraseRecords')];
    expect(countsOf(await fixture.erase('+/acme/#', { dryRun: true }))).toEqual({ data: 3, retained: 1, delayed: 1 });
    for (const write of writes) expect(write).not.toHaveBeenCalled();
    expect(fixture.discards).toEqual([]);
  });

  it('are selected from `after` on, and up to `before`', async () => {
    const test = await fixture.start(WITH_STREAM);
    const startMs = test.clock.wallTime();
    for (const i of [0, 1, 2, 3]) await fixture.publish('data/a', `at ${i}0 ms`);
    await fixture.erase('data/a', { after: new Date(startMs + 10), before: new Date(startMs + 30) });
    expect(await fixture.stream('data/#')).toEqual(['0 at 00 ms', '3 at 30 ms']);
  });

  it('keep what follows the plan, even within its millisecond, and lose what a clock has dated ahead', async () => {
    const test = await fixture.start(WITH_STREAM);
    const ahead = jest.spyOn(test.clock, 'wallTime').mockReturnValue(test.clock.wallTime() + 5000);
    await test.broker.publish({ topicName: 'data/a', payload: 'dated ahead' });
    ahead.mockRestore();
    const plan = await test.running.admin.erasure.plan({ topicFilter: 'data/a' }, fixture.askBrokers);
    await test.broker.publish({ topicName: 'data/a', payload: 'later' });
    await fixture.run(plan);
    expect(await fixture.stream('data/#')).toEqual(['1 later']);
  });

  it('include a former stream, and leave out one that cannot hold a match', async () => {
    const streams = [
      { name: 'data', topicFilter: 'data/#' },
      { name: 'logs', topicFilter: 'logs/#' },
    ];
    const clock = new ManualClock();
    const storage = new MemoryShardStorage({ clock });
    const first = await fixture.start({ clock, storage, engine: { streams } });
    await publishMixed('data');
    await fixture.publish('logs/1', 'a line');
    await Promise.all([first.broker.streams.set(streams.slice(1)), first.advance('10s')]);
    const erased = jest.spyOn(storage, 'eraseRecords');
    expect(countsOf(await fixture.erase('data/acme/#'))).toEqual({ data: 3 });
    expect(erased.mock.calls.map(([shard]) => shard)).toEqual(['mqtt/default/streams/0-data']);
  });

  it('are rewritten from offset 0 without a match, because their files hold trimmed messages', async () => {
    const test = await fixture.start();
    await fixture.subscribeOffline('device', 'cmd/#');
    await fixture.publish('cmd/acme', 'secret');
    await test.storage.trim('mqtt/default/messages/0', parseOffset(1));
    const erased = jest.spyOn(test.storage, 'eraseRecords');
    await fixture.erase('cmd/acme');
    expect(erased.mock.calls).toMatchObject([['mqtt/default/messages/0', { bounds: [], from: 0, to: 1 }]]);
  });

  it('are erased in contiguous parts that end with their files', async () => {
    const test = await fixture.start(WITH_STREAM);
    for (let i = 0; i < 80; i++) await fixture.publish(`data/${i % 2}`, `secret${i % 2} ${i} `.padEnd(1_000_000));
    const check = test.storage.checkErasure.bind(test.storage);
    jest.spyOn(test.storage, 'checkErasure').mockImplementation(async (ids) => {
      const found = await check(ids);
      return { ...found, shards: found.shards.map((one) => ({ ...one, fileEnds: [20, 40, 60] })) };
    });
    const erased = jest.spyOn(test.storage, 'eraseRecords');
    expect(countsOf(await fixture.erase('data/1'))).toEqual({ data: 40 });
    expect(erased.mock.calls.map(([, { from, to }]) => [from, to])).toEqual([
      [0, 40],
      [40, 80],
    ]);
    expect(await shardsWith(test.storage, 'secret1')).toEqual([]);
    expect(await fixture.stream('data/0')).toHaveLength(40);
  });

  it('store the discard record before they lose a message', async () => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    jest.spyOn(test.storage, 'eraseRecords').mockRejectedValue(new StorageError('UNAVAILABLE', 'no quorum'));
    await expect(fixture.erase('data/acme/#')).rejects.toMatchObject({
      code: 'ERASURE_INTERRUPTED',
      message: expect.stringMatching(/no quorum.*before: new Date/),
    });
    expect(await new DeletionStore(test.meta).list()).toMatchObject([
      { code: 'operator', messages: 3, isExact: false },
    ]);
  });

  it('resume a reader whose checkpoint is an erased record with the next message', async () => {
    const test = await fixture.start(WITH_STREAM);
    const startMs = test.clock.wallTime();
    await publishMixed('data');
    await fixture.erase('data/acme/#');
    await fixture.publish('data/other/1', 'keep 5');
    const read = (filter: string, from: Date | { position: number }) =>
      test.broker.consume(filter, { from, until: 'now' });
    for (const offset of [0, 2, 4]) {
      const checkpoint = { next: offset + 1, last: { shard: 1, publishedAtMs: startMs + 10 * offset } };
      expect(await resumeOffset(checkpoint, { filter: 'data/#', read })).toBe(offset + 1);
    }
  });

  it('do not repeat the messages that have the time of an erased checkpoint, unless it is of another stream', async () => {
    const test = await fixture.start(WITH_STREAM);
    const publishedAtMs = test.clock.wallTime();
    for (const who of ['other', 'other', 'acme'])
      await test.broker.publish({ topicName: `data/${who}/1`, payload: who, qos: 1 });
    await fixture.erase('data/acme/#');
    const read = (filter: string, from: Date | { position: number }) =>
      test.broker.consume(filter, { from, until: 'now' });
    const resume = (last: { shard: number; publishedAtMs: number }) =>
      resumeOffset({ next: 3, last }, { filter: 'data/#', read });
    expect(await resume({ shard: 1, publishedAtMs })).toBe(3);
    expect(await resume({ shard: 2, publishedAtMs })).toBe(0);
    expect(await resume({ shard: 1, publishedAtMs: publishedAtMs - 60_000 })).toBe(0);
  });
});

describe('a message in flight at a disconnect', () => {
  it('is not resent, and at QoS 2 gets PUBREL', async () => {
    const test = await fixture.start();
    const first = await test.connect({ clientId: 'device', ...PERSISTENT });
    await first.subscribe('cmd/#', { qos: 2 });
    await fixture.publish('cmd/acme', 'secret 1');
    await fixture.publish('cmd/acme', 'secret 2', { qos: 2 });
    await fixture.publish('cmd/other', 'keep');
    const [, sent] = first.take().filter((packet) => packet.type === 'publish');
    first.link.cut();
    await test.idle();
    await fixture.erase('cmd/acme');
    const second = await test.connect({ clientId: 'device', ...PERSISTENT });
    await test.idle();
    expect(second.pending).toMatchObject([{ topicName: 'cmd/other' }, { type: 'pubrel', packetId: sent?.packetId }]);
    second.ack(PacketType.pubcomp, sent?.packetId ?? 0);
    await fixture.drain(second);
    expect([...test.running.admin.sessions()].map(({ delivery }) => delivery.inflight)).toEqual([0]);
  });

  it('is not recorded as expired when its subscription ends', async () => {
    const test = await fixture.start();
    const client = await test.connect({ clientId: 'device', ...PERSISTENT });
    await client.subscribe('cmd/#', { qos: 1 });
    await fixture.publish('cmd/acme', 'secret');
    await fixture.erase('cmd/acme');
    client.take();
    await client.unsubscribe('cmd/#');
    await test.advance(5_000);
    expect(fixture.discards.map(({ cause }) => cause)).toEqual(['operator']);
  });
});

describe('the page cache', () => {
  it('forgets the matches', async () => {
    await fixture.start();
    for (const clientId of ['first', 'second']) await fixture.subscribeOffline(clientId, 'cmd/#');
    await publishMixed('cmd');
    expect(await fixture.queueOf('first')).toHaveLength(5);
    await fixture.erase('cmd/acme/#');
    expect(await fixture.queueOf('second')).toEqual(['keep 1', 'keep 3']);
  });

  it('repeats a read that began before the erasure', async () => {
    const test = await fixture.start();
    await fixture.subscribeOffline('device', 'cmd/#');
    await publishMixed('cmd');
    const read = test.storage.read.bind(test.storage);
    let respond = () => {};
    const slow = jest.spyOn(test.storage, 'read').mockImplementationOnce(async (...given) => {
      const page = await read(...given);
      await new Promise<void>((resolve) => (respond = resolve));
      return page;
    });
    const device = await test.connect({ clientId: 'device', ...PERSISTENT });
    await test.idle();
    expect(slow).toHaveBeenCalledTimes(1);
    await fixture.erase('cmd/acme/#');
    respond();
    expect(await fixture.drain(device)).toEqual(['keep 1', 'keep 3']);
  });

  it('does not outlive the erasure in a loop of consume()', async () => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    const seen: string[] = [];
    for await (const { payload } of test.broker.consume('data/#', { from: 'earliest', until: 'now' }))
      if (seen.push(String(payload)) === 1) await fixture.erase('data/acme/#');
    expect(seen).toEqual(['secret 0', 'keep 1', 'keep 3']);
  });
});

it('waits for an append whose response is lost, which is found by its content', async () => {
  const clock = new ManualClock();
  const storage = new TroubledStorage({ clock });
  const test = await fixture.start({ clock, storage });
  await fixture.subscribeOffline('device', 'cmd/#');
  const giveUp = storage.fallSilent();
  storage.trouble = 'stored, answer lost';
  const published = ['acme', 'other'].map((who) => test.broker.publish({ topicName: `cmd/${who}`, payload: who }));
  await test.idle();
  const erased = fixture.erase('cmd/acme');
  for (let i = 0; i < 10; i++) await test.idle();
  giveUp();
  await Promise.all([...published, erased]);
  expect(await fixture.queueOf('device')).toEqual(['other']);
});

describe('retained messages', () => {
  it('are removed with their earlier values, unless they were replaced after the plan', async () => {
    const test = await fixture.start();
    await fixture.publish('state/acme/1', 'secret old', { retain: true });
    await fixture.publish('state/acme/1', 'secret new', { retain: true });
    await fixture.publish('state/acme/2', 'secret replaced', { retain: true });
    await fixture.publish('state/other/1', 'keep', { retain: true });
    const sensor = await test.connect();
    sensor.publish({ topicName: 'state/acme/3', payload: 'secret, not yet stored', qos: 0, retain: true });
    await test.idle();
    const plan = await fixture.plan('state/acme/#');
    sensor.publish({ topicName: 'state/acme/2', payload: 'later', qos: 0, retain: true });
    await test.idle();
    expect(countsOf(await fixture.run(plan))).toEqual({ retained: 2 });
    expect(await shardsWith(test.storage, 'secret')).toEqual([]);
    await test.kill();
    expect(await fixture.retained('state/#')).toEqual(['keep', 'later']);
  });

  it('are merged after their removal', async () => {
    const test = await fixture.start();
    await fixture.publish('state/acme', 'secret', { retain: true });
    const erased = jest.spyOn(test.storage, 'eraseRecords');
    await fixture.erase('state/acme');
    expect(erased.mock.calls).toMatchObject([['mqtt/default/retained', { bounds: [], from: 0, to: 2 }]]);
  });
});

it('selects a delayed message by its acceptance, not by its due time', async () => {
  const test = await fixture.start();
  await fixture.subscribeOffline('device', 'cmd/#');
  await fixture.publish('$delayed/5/cmd/acme', 'earlier');
  const after = new Date(test.clock.wallTime());
  await fixture.publish('$delayed/60/cmd/acme', 'secret');
  await fixture.publish('$delayed/60/cmd/other', 'keep');
  expect(countsOf(await fixture.erase('cmd/acme', { after }))).toEqual({ delayed: 1 });
  expect(await shardsWith(test.storage, 'secret')).toEqual([]);
  await test.advance('2m');
  expect(await fixture.queueOf('device')).toEqual(['earlier', 'keep']);
});

describe('an erasure is refused', () => {
  async function expectRefusal(reason: RegExp): Promise<void> {
    await expect(fixture.erase('data/acme/#')).rejects.toMatchObject({
      code: 'ERASURE_REFUSED',
      message: expect.stringMatching(reason),
    });
    expect(await fixture.stream('data/#')).toHaveLength(5);
    expect(fixture.discards).toEqual([]);
  }

  it.each([
    [{ kind: 'backend' }, /streams\/0-data is not in the journal.*whole stream/],
    [{ kind: 'tiered-storage' }, /tiered storage.*whole stream/],
    [{ kind: 'no-space', neededBytes: 20, freeBytes: 10 }, /needs 20 bytes, and 10 are free/],
    [{ kind: 'no-quorum' }, /Start the nodes/],
    [{ kind: 'not-upgraded', node: 3 }, /node 3.*Finish the upgrade/],
  ] as const)('if storage reports %j', async (refusal, reason) => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    const { shard } = await test.storage.describeShard('mqtt/default/streams/0-data');
    jest
      .spyOn(test.storage, 'checkErasure')
      .mockResolvedValue({ refusals: [Object.assign({ shard }, refusal)], shards: [], delayedNodes: [] });
    await expectRefusal(reason);
  });

  it('while a backup runs', async () => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    await test.meta.put('backup/running', Buffer.from('{}'));
    await expectRefusal(/a backup is running/);
  });

  it('for a filter that is not plain, times that select nothing, or a cursor of its own making', async () => {
    const test = await fixture.start();
    for (const filter of ['a/#/b', '$share/g/a', ''])
      await expect(fixture.erase(filter)).rejects.toMatchObject({ code: 'TOPIC_FILTER_INVALID' });
    for (const options of [
      { after: new Date(2), before: new Date(1) },
      { before: new Date(Number.NaN) },
      { yes: true },
    ])
      await expect(fixture.erase('a', options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    const request = { plan: await fixture.plan('a'), dryRun: false, cursor: '{"stage":"erase"}' };
    await expect(test.running.admin.erasure.runPart(request, fixture.askBrokers)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  });
});

describe('a run stops', () => {
  it('if a backup is made during it, and a repeat erases the rest', async () => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    const plan = await fixture.plan('data/acme/#');
    const withBackup: AskBrokers = async (step) => {
      if (step.kind === 'settle') await test.meta.put('backup/last', Buffer.from('{}'));
      return await fixture.askBrokers(step);
    };
    await expect(fixture.run(plan, withBackup)).rejects.toMatchObject({
      code: 'ERASURE_INTERRUPTED',
      message: expect.stringContaining('backup'),
    });
    expect(await fixture.stream('data/#')).toHaveLength(5);
    await fixture.run(plan);
    expect(await fixture.stream('data/#')).toEqual(['1 keep 1', '3 keep 3']);
  });

  it('at a range that cannot be read, because a repair could restore it', async () => {
    const test = await fixture.start(WITH_STREAM);
    await publishMixed('data');
    jest
      .spyOn(test.storage, 'read')
      .mockRejectedValue(new StorageError('FAILED', 'damaged', { resumeOffset: parseOffset(2) }));
    await expect(fixture.erase('data/acme/#')).rejects.toMatchObject({
      code: 'ERASURE_INTERRUPTED',
      message: expect.stringContaining('offsets 0 to 1'),
    });
  });
});

it('never asks for the size of a stream, which would delay its size limit', async () => {
  const test = await fixture.start(WITH_STREAM);
  await publishMixed('data');
  const described = jest.spyOn(test.storage, 'describeSpace');
  await fixture.erase('#');
  expect(described).not.toHaveBeenCalledWith('mqtt/default/streams/0-data');
});

describe('Sparkplug births', () => {
  const streams = [
    { name: 'plant', topicFilter: 'spBv1.0/#' },
    { name: 'certificates', topicFilter: '$sparkplug/certificates/#' },
  ];
  const payloadsIn = async (filter: string) => (await fixture.stream(filter)).map((one) => one.replace(/^\d+ /, ''));

  /** Two sessions of an edge node with a device. Returns the time of the last message. */
  async function publishSessions(): Promise<Date> {
    for (const n of [1, 2]) {
      await fixture.publish('spBv1.0/g/NBIRTH/edge', `node ${n}`);
      await fixture.publish('spBv1.0/g/DBIRTH/edge/pump', `pump ${n}`);
      await fixture.publish('spBv1.0/g/DBIRTH/edge/valve', `valve ${n}`);
      await fixture.publish('spBv1.0/g/DDATA/edge/pump', `data ${n}`);
    }
    const last = new Date(fixture.test.clock.wallTime());
    await fixture.publish('spBv1.0/g/DDATA/edge/pump', 'data 3');
    return last;
  }

  it('are erased with their certificates and all their data', async () => {
    await fixture.start({ engine: { streams } });
    await publishSessions();
    const report = await fixture.erase('spBv1.0/g/#');
    expect(countsOf(report)).toEqual({ plant: 9, certificates: 6, retained: 3 });
    expect(report.keptBirths).toEqual({ count: 0, topics: [] });
    expect(await fixture.retained('$sparkplug/#')).toEqual([]);
  });

  it('are kept and named if later data needs them, unlike those before them', async () => {
    await fixture.start({ engine: { streams } });
    const report = await fixture.erase('spBv1.0/g/#', { before: await publishSessions() });
    expect(report.keptBirths).toEqual({ count: 6, topics: ['spBv1.0/g/NBIRTH/edge', 'spBv1.0/g/DBIRTH/edge/pump'] });
    expect(await payloadsIn('spBv1.0/#')).toEqual(['node 2', 'pump 2', 'data 3']);
    expect(await payloadsIn('$sparkplug/certificates/#')).toEqual(['node 2', 'pump 2']);
    expect(await fixture.retained('$sparkplug/#')).toEqual(['node 2', 'pump 2']);
  });

  it('are kept if the filter leaves out their data, which is in another stream', async () => {
    const split = [
      { name: 'births', topicFilter: 'spBv1.0/+/DBIRTH/#' },
      { name: 'values', topicFilter: 'spBv1.0/+/DDATA/#' },
    ];
    await fixture.start({ engine: { streams: split } });
    await publishSessions();
    await fixture.erase('spBv1.0/g/DBIRTH/#');
    expect(await payloadsIn('spBv1.0/+/DBIRTH/#')).toEqual(['pump 1', 'pump 2']);
  });

  it('are kept if they replace one that stays, which would misname the next data', async () => {
    await fixture.start({ engine: { streams } });
    await fixture.publish('spBv1.0/g/NBIRTH/edge', 'earlier');
    const after = new Date(fixture.test.clock.wallTime());
    for (const payload of ['replaced', 'current']) await fixture.publish('spBv1.0/g/NBIRTH/edge', payload);
    await fixture.publish('spBv1.0/g/NDATA/edge', 'data');
    await fixture.publish('spBv1.0/g/NBIRTH/new', 'only');
    const { keptBirths } = await fixture.erase('spBv1.0/g/#', { after });
    expect(await payloadsIn('spBv1.0/#')).toEqual(['earlier', 'current']);
    expect(await payloadsIn('$sparkplug/certificates/#')).toEqual(['earlier', 'current']);
    expect(keptBirths.topics).toEqual(['spBv1.0/g/NBIRTH/edge']);
  });

  it('are kept if they replace one that is kept for its data', async () => {
    await fixture.start({ engine: { streams } });
    await fixture.publish('spBv1.0/g/NBIRTH/edge', 'earlier');
    await fixture.publish('spBv1.0/g/NDATA/edge', 'data');
    await fixture.publish('spBv1.0/g/NBIRTH/edge', 'current');
    await fixture.erase('spBv1.0/g/NBIRTH/#');
    expect(await payloadsIn('$sparkplug/certificates/#')).toEqual(['earlier', 'current']);
  });

  it('are kept for data that follows the plan, unless that follows a new birth', async () => {
    await fixture.start({ engine: { streams } });
    for (const node of ['a', 'b']) await fixture.publish(`spBv1.0/g/NBIRTH/${node}`, `old ${node}`);
    const plan = await fixture.plan('spBv1.0/#');
    await fixture.publish('spBv1.0/g/NBIRTH/b', 'new b');
    for (const node of ['a', 'b']) await fixture.publish(`spBv1.0/g/NDATA/${node}`, `data ${node}`);
    await fixture.run(plan);
    expect(await payloadsIn('spBv1.0/#')).toEqual(['old a', 'new b', 'data a', 'data b']);
  });
});
