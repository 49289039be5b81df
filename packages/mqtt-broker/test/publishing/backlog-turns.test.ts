// The readers of one session take turns for its send window.
// [alone: it delays the reads of its own storage]

import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { TestBroker } from '../../src/testing/index.js';

const BACKLOG = 400;
const FILTERS = { uns: '$replay/latest/uns/#', alarms: '$replay/latest/alarms/#', plain: 'plain/#' } as const;
type Source = keyof typeof FILTERS;

/** Pages with urgent messages arrive late, as they do from a disk or a peer while the backlog's page is cached. */
class UnevenStorage extends MemoryShardStorage {
  delay: () => Promise<void> = async () => {};

  protected override async _read(...given: Parameters<MemoryShardStorage['_read']>) {
    const page = await super._read(...given);
    if (page.records.some(({ payload }) => payload.includes('urgent'))) await this.delay();
    return page;
  }
}

async function start({ window = 20, cleanStart = false, backlog = 'uns' as Source, bytes = 0 }) {
  const clock = new ManualClock();
  const storage = new UnevenStorage({ clock });
  storage.delay = async () => {
    for (let turn = 0; turn < 3; turn++) await new Promise<void>((resolve) => clock.setImmediate(resolve));
  };
  const engine = { streams: ['uns uns/#', 'alarms alarms/#'], queuedBytesMax: 2 * 1024 * 1024 };
  const broker = await TestBroker.start({ clock, storage, engine });
  const properties = { receiveMaximum: window, sessionExpiryInterval: cleanStart ? 0 : 3600 };
  const client = await broker.connect({ cleanStart, properties });
  for (const filter of Object.values(FILTERS)) await client.subscribe(filter, { qos: 1 });
  const publish = async (source: Source, label: string, count: number, size = 0) => {
    for (let n = 0; n < count; n++)
      await broker.broker.publish({ topicName: `${source}/a`, payload: `${label} ${n}`.padEnd(size), qos: 1 });
    await broker.idle();
  };
  const received: string[] = [];
  /** Acknowledges all that is in flight at once, and returns how many messages that was. */
  const round = async () => {
    const packets = client.take().filter((packet) => packet.type === 'publish');
    received.push(...packets.map(({ payload }) => String(payload).trim()));
    for (const { packetId } of packets) client.puback(packetId);
    await broker.idle();
    return packets.length;
  };
  await publish(backlog, 'old', bytes > 0 ? 60 : BACKLOG, bytes);
  await round();
  await round();
  return { storage, publish, round, received, [Symbol.asyncDispose]: () => broker.close() };
}

const labels = (label: string, count: number) => Array.from({ length: count }, (_, n) => `${label} ${n}`);

it.each([
  ['uns', 'plain', {}],
  ['uns', 'plain', { window: 1 }],
  ['uns', 'alarms', {}],
  ['uns', 'alarms', { window: 1 }],
  ['uns', 'alarms', { cleanStart: true }],
  ['plain', 'alarms', {}],
] as const)(
  'behind a backlog in %s, a message in %s waits for one window, with %j',
  async (backlog, other, options) => {
    await using session = await start({ backlog, ...options });
    const { publish, round, received } = session;
    await publish(other, 'urgent', 1);
    const window = await round();
    expect(await round()).toBeGreaterThanOrEqual(window); // no slot stays unused
    expect(received).toContain('urgent 0');
  },
);

it('two backlogs share the window, and each keeps its order', async () => {
  await using session = await start({});
  const { publish, round, received } = session;
  await publish('plain', 'urgent', BACKLOG);
  const of = (label: string) => received.filter((one) => one.startsWith(label));
  for (let n = 0; n < 20; n++) expect(await round()).toBe(20);
  expect(Math.min(of('old').length - 60, of('urgent').length)).toBeGreaterThanOrEqual(80);
  while ((await round()) > 0);
  expect([of('old'), of('urgent')]).toEqual([labels('old', BACKLOG), labels('urgent', BACKLOG)]);
});

it.each([
  ['plain', 0, 20, 10],
  ['alarms', 300_000, 7, 4],
] as const)(
  'a read in %s that hangs leaves a replay of %i bytes half of its window',
  async (other, bytes, all, half) => {
    await using session = await start({ bytes });
    const { storage, publish, round, received } = session;
    let release = () => {};
    storage.delay = () =>
      new Promise((resolve) => {
        release = resolve;
      });
    await publish(other, 'urgent', 1);
    expect([await round(), await round(), await round()]).toEqual([all, half, half]);
    release();
    await round();
    await round();
    expect([received.includes('urgent 0'), await round()]).toEqual([true, all]);
  },
);
