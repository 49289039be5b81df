import { Duplex, PassThrough } from 'node:stream';
import { describe, expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { prepareQueues } from '../src/index.js';
import { ChangingEdge, type EdgeConfig } from './changing-edge.js';
import { TwoBrokers, taken } from './two-brokers.js';

const STREAM = ['one s/#'];
const numbered = (topic: string, from: number, count: number) =>
  Array.from({ length: count }, (_, n) => `${topic} ${from + n}`);
const unique = (all: readonly string[]) => [...new Set(all)];

describe.each(['broker', 'sink'] as const)('the backlog for a %s', (target) => {
  it.each<[string, EdgeConfig, EdgeConfig]>([
    ['a wider filter', { out: ['s/a/#'] }, { out: ['s/#'] }],
    ['a narrower filter', { out: ['s/#'] }, { out: ['s/a/#'] }],
    ['several filters', { out: ['s/a/#', 's/b/#'] }, { out: ['s/+/1', 'x'] }],
    ['a wider filter in a stream', { out: ['s/a/#'], streams: STREAM }, { out: ['s/#'], streams: STREAM }],
    ['a filter wider than its stream', { out: ['s/a/#'], streams: STREAM }, { out: ['#'], streams: STREAM }],
    ['a new stream', { out: ['s/#'] }, { out: ['s/#'], streams: STREAM }],
    ['a removed stream', { out: ['s/#'], streams: STREAM }, { out: ['s/#'] }],
    ['a renamed stream', { out: ['s/#'], streams: STREAM }, { out: ['s/#'], streams: ['two s/#'] }],
  ])('arrives before new messages after the change to %s', async (_, before, after) => {
    await using edge = await ChangingEdge.start(target, before);
    for (let n = 0; n < 20; n++) await edge.publish('s/a/1', n);
    await edge.restartWith(after);
    for (let n = 20; n < 30; n++) await edge.publish('s/a/1', n);
    await edge.restartWith(after, 'kill');
    expect(await edge.drain()).toEqual(numbered('s/a/1', 0, 30));
    const parts = after.out.includes('#') ? ['s/#'] : [];
    expect((await edge.subscriptionsOf())?.sort()).toEqual([...after.out, ...parts].map((one) => `${one} active`));
  });

  it('is recorded as discarded if a new exclusion skips it, unlike later messages', async () => {
    await using edge = await ChangingEdge.start(target, { out: ['-s/c', 's/#'] });
    for (const topic of ['s/a', 's/a', 's/b', 's/c']) await edge.publish(topic, 0);
    await edge.restartWith({ out: ['-s/a', '-s/c', 's/#'] });
    await edge.two.advance(1000);
    await edge.publish('s/a', 1);
    expect(await edge.drain()).toEqual(['s/b 0']);
    expect(edge.two.edge.broker.stats.messagesDiscarded.operator).toBe(2);
  });

  it.each([
    ['off', 3],
    ['running', 0],
  ])('ages only by uptime: ten days %s leave %i messages', async (state, left) => {
    const config = { out: ['s/#'] };
    await using edge = await ChangingEdge.start(target, config);
    const { two } = edge;
    for (let n = 0; n < 3; n++) await edge.publish('s/a', n);
    await two.advance(20_000);
    await two.bridge.close();
    if (state === 'off') await two.edge.close();
    two.clock.standStill('10d');
    await two.cloud.idle();
    await edge.restartWith(config);
    two.clock.standStill('1d');
    await two.advance(20_000);
    await edge.restartWith(config); // a bridge holds its first messages in memory
    expect(await edge.drain()).toEqual(numbered('s/a', 0, left));
  });

  describe.each(['online', 'offline'])('that is %s', (state) => {
    it.each([
      ['added', [], STREAM],
      ['removed', STREAM, []],
      ['renamed', STREAM, ['two s/#']],
    ])('has each message once while a stream is %s at runtime', async (_, before, after) => {
      await using edge = await ChangingEdge.start(target, { out: ['s/#'], streams: before });
      if (state === 'online') await edge.drain();
      const { streams, admin } = edge.two.edge.running;
      let count = 0;
      // Publish between all steps in which the bridge changes its subscriptions.
      const subscriptionsOf = admin.bridges.subscriptionsOf.bind(admin.bridges);
      admin.bridges.subscriptionsOf = async (clientId) => {
        if (count < 40) await edge.publish('s/a', count++);
        return await subscriptionsOf(clientId);
      };
      void streams.set(after);
      for (let round = 0; round < 20; round++) {
        await edge.publish('s/a', count++);
        await edge.two.advance(500);
      }
      admin.bridges.subscriptionsOf = subscriptionsOf;
      expect([streams.status.active.length, streams.status.pending]).toEqual([after.length, undefined]);
      expect((await edge.drain()).toSorted()).toEqual(numbered('s/a', 0, count).sort());
      const left = await subscriptionsOf('$bridge/cloud');
      expect(left?.map(({ replay }) => replay !== undefined)).toEqual([after.length > 0]);
    });
  });

  it('has each message once if a new stream is removed while the bridge moves to it', async () => {
    await using edge = await ChangingEdge.start(target, { out: ['s/#'] });
    const { streams, admin } = edge.two.edge.running;
    const subscriptionsOf = admin.bridges.subscriptionsOf.bind(admin.bridges);
    admin.bridges.subscriptionsOf = async (clientId) => {
      const all = await subscriptionsOf(clientId);
      if (all?.length !== 2) return all;
      admin.bridges.subscriptionsOf = subscriptionsOf;
      await streams.set([]);
      await edge.publish('s/a', 0);
      return all;
    };
    await streams.set(STREAM);
    for (let round = 0; round < 20; round++) await edge.two.advance(500);
    expect(await edge.drain()).toEqual(['s/a 0']);
  });

  it.each([
    ['removed', []],
    ['renamed', ['two s/#']],
  ])('has the wills and delayed messages that are due at a start at which their stream is %s', async (_, streams) => {
    await using edge = await ChangingEdge.start(target, { out: ['s/#'], streams: STREAM });
    const { two } = edge;
    const will = {
      topicName: 's/will',
      payload: Buffer.from('0'),
      qos: 1,
      retain: false,
      properties: undefined,
    } as const;
    const device = await two.edge.connect({ clientId: 'device', properties: { sessionExpiryInterval: 60 }, will });
    device.publish({ topicName: '$delayed/1/s/delayed', payload: '0', qos: 1 });
    await two.idle();
    await edge.restartWith({ out: ['s/#'], streams }, 'kill', 2_000);
    expect((await edge.drain()).toSorted()).toEqual(['s/delayed 0', 's/will 0']);
  });

  it.each(['filters', 'pending'] as const)(
    'has each message once if a new stream is removed just before the queue record lists it in %s',
    async (field) => {
      await using edge = await ChangingEdge.start(target, { out: ['s/#'] });
      const { records } = edge.two;
      const { streams } = edge.two.edge.broker;
      const put = records.put.bind(records);
      records.put = async (name, record) => {
        if (record[field]?.some(({ shard }) => shard !== undefined)) {
          records.put = put;
          await edge.publish('s/a', 0);
          await streams.set([]);
          await edge.publish('s/a', 1);
        }
        await put(name, record);
      };
      void streams.set(STREAM);
      for (let round = 0; round < 20; round++) await edge.two.advance(500);
      await edge.publish('s/a', 2);
      expect(streams.status).toEqual({ active: [] });
      expect((await edge.drain()).toSorted()).toEqual(numbered('s/a', 0, 3));
    },
  );

  it.each([[[]], [STREAM]])(
    'of a removed route is sent under that route, and stops growing (streams: %j)',
    async (streams) => {
      await using edge = await ChangingEdge.start(target, { out: ['-s/a/debug', `s/a/# -> old/\${1}`], streams });
      for (const topic of ['s/a/1', 's/a/debug', 's/a/junk']) await edge.publish(topic, 'queued');
      await edge.restartWith({ out: ['-s/a/junk', 's/b/#'], streams });
      await edge.publish('s/a/1', 'too late');
      await edge.publish('s/b/1', 'new');
      expect(unique(await edge.drain())).toEqual(['old/1 queued', 's/b/1 new']);
    },
  );

  it.each([[[]], [['two s/#']]])('of a filter that is added again may predate the stream: %j', async (streams) => {
    await using edge = await ChangingEdge.start(target, { out: ['+/a/#'], streams });
    await edge.publish('s/a/2', 0);
    await edge.restartWith({ out: ['s/+/2'], streams: STREAM });
    await edge.publish('s/a/2', 1);
    await edge.restartWith({ out: ['s/+/2', '+/a/#'], streams: STREAM });
    await edge.publish('s/a/2', 2);
    expect(unique(await edge.drain()).toSorted()).toEqual(numbered('s/a/2', 0, 3));
  });

  it('of an earlier version arrives after an overlapping filter is added with the upgrade', async () => {
    await using edge = await ChangingEdge.start(target, { out: ['s/+/1'], streams: STREAM });
    await edge.publish('s/a/1', 'queued');
    await edge.two.records.delete('cloud');
    await edge.restartWith({ out: ['s/a/#', 's/+/1'], streams: STREAM });
    expect(await edge.drain()).toEqual(['s/a/1 queued']);
  });

  it('of an earlier version is sent under its local names, with a warning, if the upgrade removes its route', async () => {
    await using edge = await ChangingEdge.start(target, { out: [`s/# -> old/\${1}`] });
    await edge.publish('s/a', 'queued');
    await edge.two.records.delete('cloud');
    await edge.restartWith({ out: ['t/#'] });
    expect(edge.two.logged).toContainEqual(expect.stringMatching(/for s\/# .* local topic names/));
    expect(await edge.drain()).toEqual(['s/a queued']);
  });

  it.each([[[]], [STREAM]])('of a renamed bridge stays until it is assigned (streams: %j)', async (streams) => {
    await using edge = await ChangingEdge.start(target, { out: ['s/#'], streams });
    await edge.publish('s/a', 'queued');
    await edge.restartWith({ name: 'office', out: ['s/#'], streams });
    await edge.publish('s/a', 'new');
    expect(await edge.drain()).toEqual(['s/a new']);
    expect(await edge.subscriptionsOf('cloud')).toEqual(['s/# draining']);
    edge.two.records.assigned.set('cloud', 'office');
    expect(unique(await edge.drain())).toEqual(['s/a new', 's/a queued']);
    expect([await edge.subscriptionsOf('cloud'), edge.two.records.assigned.size]).toEqual([undefined, 0]);
  });
});

it('a message for a sink is a dead letter if its route produces an invalid topic', async () => {
  await using edge = await ChangingEdge.start('sink', { out: [`s/# -> \${1}`] });
  for (const topic of ['s', 's/a']) await edge.publish(topic, 1);
  expect([await edge.drain(), edge.two.bridge.stats.refused]).toEqual([['a 1'], 1]);
});

it('an owner with the old routes follows a node that has started with a wider filter', async () => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect();
  await reader.subscribe('#');
  await two.startBridge({ out: ['s/a/#'] }, { isShared: true });
  const configured = { cloud: { url: ['mqtt://cloud'], out: [`s/# -> new/\${1}`] } };
  await prepareQueues({ configured, removed: [] }, { ...two.queueDeps, logger: nullLogger, prng: createPrng(1) });
  await two.advance(10_000);
  for (const topicName of ['s/a/1', 's/b/1']) await two.edge.broker.publish({ topicName, payload: 'x', qos: 1 });
  await two.advance(10_000);
  expect(taken(reader).map(({ topicName }) => topicName)).toEqual(['s/a/1', 'new/b/1']);
});

it('warns of bridges that swap their names', async () => {
  await using two = await TwoBrokers.start();
  const warnings: unknown[] = [];
  const logger = { ...nullLogger, warn: (fields: unknown) => void warnings.push(fields) };
  const [one, other] = [
    { url: ['mqtt://one'], out: ['s/#'] },
    { url: ['mqtt://other'], out: ['t/#'] },
  ];
  for (const configured of [
    { a: one, b: other },
    { a: other, b: one },
  ])
    await prepareQueues({ configured, removed: [] }, { ...two.queueDeps, logger, prng: createPrng(1) });
  expect(warnings).toEqual([{ bridge: 'a' }, { bridge: 'b' }]);
});

it('a new queue is prepared even if the local broker refuses the first connection', async () => {
  await using two = await TwoBrokers.start();
  let attempts = 0;
  const { broker } = two.queueDeps;
  const openLink: typeof broker.openLink = (options) => (attempts++ === 0 ? undefined : broker.openLink(options));
  const deps = { ...two.queueDeps, broker: { ...broker, openLink }, logger: nullLogger, prng: createPrng(1) };
  const prepared = prepareQueues({ configured: { cloud: { url: ['mqtt://cloud'], out: ['s/#'] } }, removed: [] }, deps);
  await two.idle();
  await two.advance(1000);
  await prepared;
  expect(await broker.admin.bridges.subscriptionsOf('$bridge/cloud')).toMatchObject([{ filter: 's/#' }]);
});

it('ordinary clients cannot read a range of the log', async () => {
  await using edge = await ChangingEdge.start('broker', { out: ['s/#'], streams: STREAM });
  const client = await edge.two.edge.connect();
  expect(await client.subscribe('$replay/range-0-0-100/#')).toMatchObject({ reasonCodes: [0x83] });
});

it.each([
  ['added', [], STREAM],
  ['removed', STREAM, []],
  ['renamed', STREAM, ['two s/#']],
])('a busy bridge sends each message once while its stream is %s', async (_, before, after) => {
  await using two = await TwoBrokers.start({ edge: { engine: { streams: before } } });
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('#', { qos: 0 });
  // The next message is sent before the previous one is acknowledged.
  const dial = async () => {
    const line = two.cloud.openStream();
    const readable = new PassThrough();
    line.on('data', (bytes) => two.clock.setTimer(250, () => readable.write(bytes)));
    return Duplex.from({ readable, writable: line }).on('error', () => {});
  };
  await two.startBridge({ out: ['s/#'] }, { dial });
  for (let round = 0; round < 10; round++) await two.advance(100);
  for (let count = 0; count < 300; count++) {
    if (count === 5) void two.edge.broker.streams.set(after);
    await two.edge.broker.publish({ topicName: 's/a', payload: String(count), qos: 1 });
    await two.advance(100);
  }
  expect(two.edge.broker.streams.status.pending).toBeUndefined();
  for (let round = 0; round < 10; round++) await two.advance(1000);
  const arrived = taken(reader).map(({ payload }) => `s/a ${payload}`);
  expect(arrived.toSorted()).toEqual(numbered('s/a', 0, 300).sort());
});
