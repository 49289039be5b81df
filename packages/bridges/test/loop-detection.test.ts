import { expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { startBridges } from '../src/index.js';
import { MemoryRecords, taken } from './two-brokers.js';

it.each([
  ['send', { out: ['ring/#'], in: [] }],
  ['fetch', { out: [], in: ['ring/#'] }],
])(
  'in a ring of three that %s, a message does not loop',
  async (_, topics) => {
    const clock = new ManualClock();
    const auth = { anonymous: 'everywhere' } as const;
    const ring = await Promise.all(['a', 'b', 'c'].map(() => TestBroker.start({ clock, auth })));
    const idle = async () => {
      for (let round = 0; round < 6; round++) for (const broker of ring) await broker.idle();
    };
    const readers = await Promise.all(ring.map((broker) => broker.connect()));
    for (const reader of readers) await reader.subscribe('ring/#', { qos: 1 });
    const ids = await Promise.all(ring.map(({ broker }) => broker.clusterId()));
    const bridges = ring.flatMap((here, n) =>
      startBridges(
        {
          next: {
            url: ['mqtt://next'],
            path: true,
            published_at: false,
            preset: 'none',
            batch: 1,
            headers: {},
            columns: {},
            keep_alive_seconds: 60,
            notify: false,
            ...topics,
          },
        },
        {
          clock,
          prng: createPrng(n),
          logger: nullLogger,
          clusterId: ids[n] ?? '',
          isOwner: () => true,
          broker: here.broker,
          records: new MemoryRecords(here),
          dial: async () => (ring[(n + 1) % 3] as TestBroker).openStream(),
        },
      ),
    );
    await idle();
    await ring[0]?.broker.publish({ topicName: 'ring/x', payload: '1', qos: 1 });
    await idle();
    expect(readers.map((reader) => taken(reader).length)).toEqual([1, 1, 1]);
    expect(bridges.reduce((sum, { stats }) => sum + stats.looped, 0)).toBe(1);
    await Promise.all(bridges.map((bridge) => bridge.close()));
    await Promise.all(ring.map((broker) => broker.close()));
  },
  20_000,
);
