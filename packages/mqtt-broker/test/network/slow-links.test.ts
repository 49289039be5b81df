// Devices on simulated links: responses arrive within the keep alive, and pacing does not slow fast clients.
// [alone: hours pass on simulated links]

import { describe, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import fc from 'fast-check';
import { PacketType } from '../../src/protocol/packets.js';
import { TestBroker } from '../../src/testing/index.js';
import { Device, type DeviceOptions, type LinkShape, runUntil } from '../support/simulated-link.js';

const PERSISTENT = { clientId: 'device', cleanStart: false, properties: { sessionExpiryInterval: 86_400 } };
const KINDS = ['clean', 'offline', 'redelivery', 'shared', 'retained'] as const;

interface Backlog {
  readonly kind: (typeof KINDS)[number];
  readonly sizes: readonly number[];
  readonly qos?: 0 | 1 | 2;
}

const repeat = (count: number, bytes: number): number[] => Array(count).fill(bytes);
const numbersOf = ({ messages }: Device) => messages.map(({ payload }) => payload.readUInt32BE());
const upTo = (count: number) => Array.from({ length: count }, (_, number) => number);

async function publish(broker: TestBroker, { kind, sizes, qos = 1 }: Backlog): Promise<void> {
  const retain = kind === 'retained';
  const publishing = sizes.map((bytes, number) => {
    const payload = Buffer.alloc(bytes);
    payload.writeUInt32BE(number);
    return broker.broker.publish({ topicName: retain ? `t/${number}` : 't', payload, qos, retain });
  });
  await Promise.all(publishing);
}

/** Connects a device that has the backlog queued. */
async function start(broker: TestBroker, shape: LinkShape, backlog: Backlog, options: DeviceOptions): Promise<Device> {
  const { kind, qos = 1 } = backlog;
  if (kind === 'offline' || kind === 'redelivery') {
    const before = await broker.connect(PERSISTENT);
    await before.subscribe('t', { qos });
    if (kind === 'offline') before.link.cut();
    await broker.idle();
    await publish(broker, backlog);
    await broker.idle();
    before.link.cut();
    return new Device(broker, shape, { ...PERSISTENT, ...options });
  }
  if (kind === 'retained') await publish(broker, backlog);
  const device = new Device(broker, shape, options);
  void device.client.subscribe(kind === 'shared' ? '$share/g/t' : 't/#', { qos }).catch(() => {}); // CONNACK is first
  await runUntil(broker, () => device.responses.includes('suback'), 60_000);
  if (kind !== 'retained') await publish(broker, backlog);
  return device;
}

const received = (broker: TestBroker, device: Device, count: number) =>
  runUntil(broker, () => device.messages.length >= count || !device.client.isOpen, 3_600_000);

describe('A device at 32 kbit/s with a keep alive of 15 s', () => {
  it.each(KINDS)('gets a backlog at the rate of its link, on one connection: %s', async (kind) => {
    await using broker = await TestBroker.start();
    const shape = { bitsPerSecond: 32_000, delayMs: 150 };
    const device = await start(broker, shape, { kind, sizes: repeat(300, 500) }, { keepAlive: 15 });
    const tookMs = await received(broker, device, 300);
    expect(numbersOf(device).sort((a, b) => a - b)).toEqual(upTo(300));
    expect(device.longestPingMs).toBeLessThan(6000);
    expect(tookMs).toBeLessThan(1.1 * 300 * (510 / 4));
    expect(device.messages.every(({ dup }) => dup === (kind === 'redelivery'))).toBe(true);
  });

  it('gets QoS 0 after the QoS 1 messages that were published before', async () => {
    await using broker = await TestBroker.start();
    const backlog = { kind: 'clean', sizes: repeat(40, 500) } as const;
    const device = await start(broker, { bitsPerSecond: 32_000 }, backlog, { keepAlive: 15 });
    await publish(broker, { kind: 'clean', sizes: [4], qos: 0 });
    await received(broker, device, 41);
    expect(device.messages.map(({ qos }) => qos)).toEqual([...repeat(40, 1), 0]);
  });
});

it('A device whose round trip is mistaken for a batch is paced from its second connection on', async () => {
  await using broker = await TestBroker.start();
  const shape = { bitsPerSecond: 32_000, delayMs: 1500 };
  const first = await start(broker, shape, { kind: 'offline', sizes: repeat(500, 500) }, { keepAlive: 15 });
  await received(broker, first, 500);
  expect(first.hasGivenUp).toBe(true);
  const second = new Device(broker, shape, { ...PERSISTENT, keepAlive: 15 });
  await runUntil(broker, () => numbersOf(second).at(-1) === 499, 300_000);
  expect([numbersOf(second).at(-1), second.hasGivenUp]).toEqual([499, false]);
});

it.each([[[17]], [[19, 18]], [upTo(20).slice(5)]])('No retransmission follows its PUBREL: %j', async (indexes) => {
  await using broker = await TestBroker.start();
  const before = await broker.connect({ ...PERSISTENT, keepAlive: 0 });
  await before.subscribe('t', { qos: 2 });
  await publish(broker, { kind: 'redelivery', sizes: repeat(20, 500), qos: 2 });
  await broker.idle();
  const packetIds = before.take().flatMap((packet) => (packet.type === 'publish' ? [packet.packetId] : []));
  before.link.cut();
  const after = await broker.connect({ ...PERSISTENT, keepAlive: 15 });
  await broker.idle();
  expect(after.pending.length).toBeLessThan(15);
  const released = indexes.map((index) => packetIds[index] ?? 0);
  for (const packetId of released) after.ack(PacketType.pubrec, packetId); // queued during the earlier connection
  await runUntil(broker, () => false, 20_000);
  const packets = after.take();
  const typesOf = (id: number) => packets.filter((p) => 'packetId' in p && p.packetId === id).map(({ type }) => type);
  expect(packetIds.map((id) => typesOf(id).at(-1))).toEqual(
    packetIds.map((id) => (released.includes(id) ? 'pubrel' : 'publish')),
  );
});

it('An outage between large messages does not lift the limit', async () => {
  await using broker = await TestBroker.start();
  const backlog = { kind: 'clean', sizes: repeat(13, 23_000) } as const;
  const device = await start(broker, { bitsPerSecond: 21_000 }, backlog, { keepAlive: 60 });
  await received(broker, device, 4);
  await runUntil(broker, () => false, 100);
  device.outage(14_000);
  await received(broker, device, 13);
  expect(device.messages).toHaveLength(13);
  expect(device.longestPingMs).toBeLessThan(35_000);
});

it('A device that is sent more large messages than its queue holds stays connected', async () => {
  await using broker = await TestBroker.start();
  const shape = { bitsPerSecond: 64_000, bufferBytes: 16 * MiB };
  const device = await start(broker, shape, { kind: 'clean', sizes: repeat(3, 100_000) }, { keepAlive: 60 });
  await received(broker, device, 2);
  await publish(broker, { kind: 'clean', sizes: repeat(60, 100_000) });
  await received(broker, device, 15);
  expect([device.messages.length, device.hasGivenUp]).toEqual([15, false]);
});

it('A client that reads and pings is disconnected only by a packet that takes longer than its keep alive', async () => {
  const logarithmic = (low: number, high: number) =>
    fc.noBias(fc.nat(100)).map((step) => Math.round(low * (high / low) ** (step / 100)));
  const scenario = fc.record({
    shape: fc.record({
      bitsPerSecond: fc.oneof(logarithmic(10_000, 100_000), logarithmic(10_000, 100_000_000)),
      delayMs: fc.nat(500),
      bufferBytes: fc.constantFrom(64 * 1024, 4 * MiB),
      hasRecords: fc.boolean(),
      hasListenerProcess: fc.boolean(),
    }),
    keepAlive: fc.constantFrom(5, 15, 60),
    kind: fc.constantFrom(...KINDS),
    qos: fc.constantFrom(1, 2),
    count: logarithmic(10, 1000),
    pattern: fc.array(logarithmic(4, 200_000), { minLength: 1, maxLength: 4 }),
    /** For each outage, the share of the backlog before it, and its length as a share of the keep alive. */
    outages: fc.array(fc.record({ after: fc.nat(100), percent: fc.nat(25) }), { maxLength: 2 }),
  });
  const property = fc.asyncProperty(scenario, async ({ shape, keepAlive, kind, qos, count, pattern, outages }) => {
    await using broker = await TestBroker.start({ engine: { queuedBytesMax: 4 * MiB } });
    const bytesPerMs = shape.bitsPerSecond / 8000;
    let room = Math.min(3 * MiB, 6000 * keepAlive * bytesPerMs); // six keep alive intervals are enough
    const sizes: number[] = [];
    for (; sizes.length < count && room > 0; room -= sizes.at(-1) ?? 0)
      sizes.push(pattern[sizes.length % pattern.length] ?? 4);
    const device = await start(broker, shape, { kind, sizes, qos }, { keepAlive });
    let outageMs = 0;
    for (const { after, percent } of outages.toSorted((a, b) => a.after - b.after)) {
      await received(broker, device, Math.max(1, Math.floor((sizes.length * after) / 100)));
      // before its first acknowledgement, silence looks like batching
      await runUntil(broker, () => false, shape.delayMs + 100);
      device.outage(percent * 10 * keepAlive);
      await runUntil(broker, () => false, percent * 10 * keepAlive);
      outageMs += percent * 10 * keepAlive;
    }
    await received(broker, device, sizes.length);
    const longestPacketMs = Math.max(...sizes) / bytesPerMs + 4 * shape.delayMs + outageMs;
    if (longestPacketMs > keepAlive * 1000 && device.hasGivenUp) return;
    expect(device.client.isOpen).toBe(true);
    const numbers = numbersOf(device);
    expect(kind === 'retained' ? numbers.sort((a, b) => a - b) : numbers).toEqual(upTo(sizes.length));
  });
  const [seed = 0, numRuns = 0] = (process.env['SEEDS'] ?? '42:30').split(':').map(Number);
  await fc.assert(property, { seed, numRuns, endOnFailure: true });
}, 900_000);

describe('A fast client', () => {
  const FAST = { bitsPerSecond: 100_000_000, delayMs: 1 };

  it.each([
    ['each message', undefined, 0],
    ['batches of a thousand', { messages: 1000 }, 2000],
    ['batches of a thousand, or every 200 ms', { messages: 1000, flushMs: 200 }, 1200],
    ['batches of a thousand, or every 10 s', { messages: 1000, flushMs: 10_000 }, 2000],
  ])('that acknowledges %s gets the rate of its link', async (_, batch, startMs) => {
    await using broker = await TestBroker.start();
    const options = { keepAlive: 60, ...(batch && { batch }) };
    const device = await start(broker, FAST, { kind: 'offline', sizes: repeat(5000, 500) }, options);
    expect(await received(broker, device, 1000)).toBeLessThan(startMs + 100);
    expect(await received(broker, device, 5000)).toBeLessThan(400); // 164 ms on the wire, and one flush at most
  });

  it.each([
    [10_000, 4000],
    [10_000, 5000],
    [100_000, 10_000],
  ])('that acknowledges messages of %d bytes every %d ms is not paced for long', async (bytes, flushMs) => {
    await using broker = await TestBroker.start();
    const options = { keepAlive: 60, batch: { messages: 1000, flushMs } };
    const device = await start(broker, FAST, { kind: 'offline', sizes: repeat(100, bytes) }, options);
    expect(await received(broker, device, 100)).toBeLessThan(2 * flushMs + 1000);
  });

  it.each([1000, 5000])('that acknowledges a trickle every %d ms loses nothing of a later flood', async (flushMs) => {
    await using broker = await TestBroker.start();
    const options = { keepAlive: 60, batch: { messages: 1000, flushMs } };
    const device = await start(broker, FAST, { kind: 'clean', sizes: [100] }, options);
    await runUntil(broker, () => false, flushMs + 100);
    const publisher = await broker.connect({ version: 4 });
    for (let i = 0; i < 4000; i++) publisher.publish({ topicName: 't', qos: 1, payload: Buffer.alloc(1000) });
    await runUntil(broker, () => device.messages.length === 4001, 10_000);
    expect(device.messages.length).toBe(4001);
  });

  it('that starts to batch after prompt acknowledgements is not starved', async () => {
    await using broker = await TestBroker.start();
    const batch = { messages: 1, flushMs: 20_000 };
    const device = await start(broker, FAST, { kind: 'offline', sizes: repeat(100, 500) }, { keepAlive: 60, batch });
    await received(broker, device, 100);
    batch.messages = 1000;
    await publish(broker, { kind: 'offline', sizes: repeat(3000, 500) });
    expect(await received(broker, device, 3100)).toBeLessThan(150_000);
  });

  it.each(['clean', 'shared'] as const)('that batches loses nothing of a flood: %s', async (kind) => {
    await using broker = await TestBroker.start();
    const device = await start(broker, FAST, { kind, sizes: [] }, { keepAlive: 60, batch: { messages: 1000 } });
    const publisher = await broker.connect({ version: 4 });
    for (let i = 0; i < 4000; i++) publisher.publish({ topicName: 't', qos: 1, payload: Buffer.alloc(1000) });
    await runUntil(broker, () => device.messages.length === 4000, 10_000);
    expect(device.messages).toHaveLength(4000);
  });
});

describe.each([false, true])('With a listener process: %s', (hasListenerProcess) => {
  const shape = { bitsPerSecond: 10_000_000, delayMs: 10, bufferBytes: 64 * 1024, hasListenerProcess };

  it.each(['clean', 'shared'] as const)('a burst at QoS 0 arrives complete: %s', async (kind) => {
    await using broker = await TestBroker.start();
    const device = await start(broker, shape, { kind, sizes: repeat(300, 10_000), qos: 0 }, { keepAlive: 60 });
    await runUntil(broker, () => device.messages.length === 300, 10_000);
    expect(numbersOf(device)).toEqual(upTo(300));
  });

  it('live messages arrive between retained ones that take several seconds', async () => {
    await using broker = await TestBroker.start();
    const backlog = { kind: 'retained', sizes: repeat(6000, 1500), qos: 0 } as const;
    const device = await start(broker, shape, backlog, { keepAlive: 60 });
    for (let i = 0; i < 10; i++) {
      await runUntil(broker, () => false, 100);
      await publish(broker, { kind: 'clean', sizes: [4], qos: 0 });
    }
    await runUntil(broker, () => device.messages.length === 6010, 30_000);
    expect(device.messages.filter(({ retain }) => !retain)).toHaveLength(10);
    expect(device.messages.at(-1)?.retain).toBe(true);
  });

  it('a device is read during a download', async () => {
    await using broker = await TestBroker.start();
    const office = await broker.connect();
    await office.subscribe('alarm');
    const device = await start(broker, shape, { kind: 'clean', sizes: repeat(4, 2 * MiB), qos: 0 }, { keepAlive: 60 });
    await runUntil(broker, () => false, 100);
    device.client.publish({ topicName: 'alarm', qos: 1 });
    expect(await runUntil(broker, () => office.pending.length > 0, 10_000)).toBeLessThan(20);
    await runUntil(broker, () => device.responses.includes('puback'), 10_000);
    expect(device.messages.length).toBeLessThan(4); // its PUBACK overtakes the rest
  });
});
