import { describe, expect, it } from '@jest/globals';
import type { PublishPacket } from '@robustmq/mqtt-broker/client/internal';
import { TestBroker, type TestBrokerOptions } from '@robustmq/mqtt-broker/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { type BridgeSettings, startBridges } from '../src/index.js';
import { isLoop, pathOf, withPath } from '../src/mqtt/bridge-path.js';
import { MemoryRecords, TwoBrokers, taken } from './two-brokers.js';

/**
 * Publishes one message in a ring of three, in which each broker has a bridge to those that are `steps` ahead. Returns
 * how often each broker has had it, and the dropped loops.
 */
async function goRound(routes: Pick<BridgeSettings, 'in' | 'out'>, options: TestBrokerOptions = {}, steps = [1]) {
  const clock = new ManualClock();
  const auth = { anonymous: 'everywhere' } as const;
  const ring = await Promise.all(['a', 'b', 'c'].map(() => TestBroker.start({ clock, auth, ...options })));
  const idle = async () => {
    for (let round = 0; round < 20; round++) for (const broker of ring) await broker.idle();
  };
  const readers = await Promise.all(ring.map((broker) => broker.connect()));
  for (const reader of readers) await reader.subscribe('ring/#', { qos: 0 });
  const ids = await Promise.all(ring.map(({ running }) => running.clusterId()));
  const settings = { url: ['mqtt://next'], path: true, published_at: false, keep_alive_seconds: 60, notify: false };
  const bridges = ring.flatMap((here, n) =>
    steps.flatMap((step) =>
      startBridges(
        { [`ahead${step}`]: { ...settings, preset: 'none', ...routes } },
        {
          clock,
          prng: createPrng(n),
          logger: nullLogger,
          clusterId: ids[n] ?? '',
          isOwner: () => true,
          broker: here.running,
          records: new MemoryRecords(here),
          dial: async () => (ring[(n + step) % 3] as TestBroker).openStream(),
        },
      ),
    ),
  );
  await idle();
  await ring[0]?.broker.publish({ topicName: 'ring/x', payload: '1', qos: 1 });
  await idle();
  const copies = readers.map((reader) => taken(reader).length);
  const looped = bridges.reduce((sum, { stats }) => sum + stats.looped, 0);
  await Promise.all(bridges.map((bridge) => bridge.close()));
  await Promise.all(ring.map((broker) => broker.close()));
  return { copies, looped };
}

it.each([
  ['send', { out: ['ring/#'], in: [] }],
  ['fetch', { out: [], in: ['ring/#'] }],
  ['send and rename', { out: [`ring/# -> ring/next/\${1}`], in: [] }],
  ['fetch and rename', { out: [], in: [`ring/# -> ring/next/\${1}`] }],
])(
  'in a ring of three that %s, a message does not loop',
  async (_, routes) => {
    expect(await goRound(routes)).toEqual({ copies: [1, 1, 1], looped: 1 });
  },
  20_000,
);

const stamp = ({ payload }: { payload: Buffer }) => ({ payload: Buffer.from(`${payload}+`) });

describe.each<[string, TestBrokerOptions]>([
  ['rewrites the topic', { rewrite: [`publish ring/# -> ring/again/\${1}`] }],
  ['changes what is published', { hooks: { onPublish: stamp } }],
  ['changes what is delivered', { hooks: { onDeliver: stamp } }],
])('if each broker %s', (_, options) => {
  it('a ring repeats nothing', async () => {
    expect(await goRound({ out: ['ring/#'], in: [] }, options)).toEqual({ copies: [1, 1, 1], looped: 1 });
  }, 20_000);

  it.each([
    ['sends', { out: ['ring/#'], in: [] }],
    ['fetches', { out: [], in: ['ring/#'] }],
  ])(
    'a mesh that %s has one copy for each way',
    async (_, routes) => {
      expect((await goRound(routes, options, [1, 2])).copies).toEqual([1, 2, 2]);
    },
    20_000,
  );
});

describe('changes by a client or another product', () => {
  /** Returns how many bridges a message passes, if it changes at each site and then takes the ways that `next` gives. */
  function hopsOf(change: Partial<Record<'topicName' | 'payload', true>>, next: (site: number) => number[]): number {
    const flags = { qos: 1, retain: false, dup: false, packetId: 1 } as const;
    const arrived: [number, PublishPacket['properties']][] = [[0, undefined]];
    for (const [n, [site, properties]] of arrived.entries()) {
      if (n > 1000) break;
      const content = {
        topicName: change.topicName ? `t/${n}` : 't',
        payload: Buffer.from(change.payload ? `${n}` : ''),
      };
      const path = pathOf({ ...flags, ...content, properties });
      for (const to of next(site))
        if (!isLoop(path, [`${to}`])) arrived.push([to, withPath(properties, content, path, [`${site}`])]);
    }
    return arrived.length - 1;
  }

  it('to the payload cause few copies in a mesh', () => {
    expect(hopsOf({ payload: true }, (site) => [(site + 1) % 3, (site + 2) % 3])).toBe(22);
  });

  it('let a request have 16 replies in turn', () => {
    expect(hopsOf({ topicName: true }, (site) => [1 - site])).toBe(17);
  });

  it('never end a message on its way to a new site', () => {
    expect(hopsOf({ topicName: true, payload: true }, (site) => (site < 20 ? [site + 1] : []))).toBe(20);
  });
});

it('a path that 0.14.0 has extended counts, although that bridge has renamed the topic', () => {
  const packet = { topicName: 'a', payload: Buffer.from('1'), qos: 1, retain: false, dup: false, packetId: 1 } as const;
  const fresh: PublishPacket = { ...packet, properties: undefined };
  const { userProperties = [] } = withPath(undefined, fresh, pathOf(fresh), ['new']) ?? {};
  const properties = { userProperties: [...userProperties, ['bridge-path', 'old'] as const] };
  expect(pathOf({ ...packet, topicName: 'renamed/a', properties }).passed).toEqual(['new', 'old']);
});

describe.each([
  ['cloud', 'edge', 'down', 'up'],
  ['edge', 'cloud', 'up', 'down'],
] as const)('a reply to the %s that keeps the user properties of its request', (asker, service, there, back) => {
  it.each([
    ['another topic', `${back}/reply`, 'request', 1],
    ['another payload', 'both/x', 'reply', 1],
    ['the same topic and payload', 'both/x', 'request', 0],
  ])('with %s', async (_, topicName, payload, arrivals) => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: ['up/#', 'both/#'], in: ['down/#', 'both/#'] });
    const [asking, serving] = [await two[asker].connect(), await two[service].connect()];
    await serving.subscribe('#');
    await two[asker].broker.publish({
      topicName: topicName === 'both/x' ? topicName : `${there}/x`,
      payload: 'request',
      qos: 0,
    });
    await two.idle();
    await asking.subscribe('#');
    const { userProperties = [] } = taken(serving)[0]?.properties ?? {};
    expect(userProperties.map(([name]) => name)).toContain('bridge-path');
    serving.publish({ topicName, payload, qos: 1, properties: { userProperties } });
    await two.idle();
    expect([taken(asking).length, two.bridge.stats.looped]).toEqual([arrivals, 1 - arrivals]);
  });
});

it('a reply arrives although a hook has changed it and its request', async () => {
  const options = { hooks: { onPublish: stamp } };
  await using two = await TwoBrokers.start({ edge: options, cloud: options });
  await two.startBridge({ out: ['up/#'], in: ['down/#'] });
  const [asking, serving] = [await two.edge.connect(), await two.cloud.connect()];
  await Promise.all([asking.subscribe('down/#'), serving.subscribe('up/#')]);
  asking.publish({ topicName: 'up/x', payload: 'request', qos: 1 });
  await two.idle();
  for (const { payload, properties } of taken(serving))
    serving.publish({ topicName: 'down/x', payload, qos: 1, properties });
  await two.idle();
  expect(taken(asking).map(({ payload }) => String(payload))).toEqual(['request++++']);
});

it('dead letters and certificates inherit no path', async () => {
  const authorizer = { mayPublish: () => 'deny' as const, maySubscribe: () => 'allow' as const };
  await using two = await TwoBrokers.start({ cloud: { hooks: { authorizer } } });
  await two.startBridge({ out: ['spBv1.0/#'] });
  const client = await two.edge.connect();
  await client.subscribe(['$refused/#', '$sparkplug/#']);
  const userProperties = [
    ['bridge-path', 'upstream'],
    ['unit', 'C'],
  ] as const;
  client.publish({ topicName: 'spBv1.0/g/NBIRTH/n', payload: 'birth', qos: 1, properties: { userProperties } });
  await two.idle();
  const copies = taken(client).map(({ properties }) => properties?.userProperties?.[0]);
  expect(copies).toEqual([userProperties[1], userProperties[1]]);
});
