// The messages in flight have a limit per node, beyond which they wait in the log.

import { describe, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const DEVICES = 40;
const MESSAGES = 600;
const WINDOW = 500;
const SMALL_WINDOW = 200;
const range = (count: number): string[] => Array.from({ length: count }, (_, n) => `${n}`);
const persistent = (clientId: string) =>
  ({ clientId, cleanStart: false, keepAlive: 0, properties: { sessionExpiryInterval: 3600 } }) as const;
const publishesOf = (client: TestClient) => client.take().filter((packet) => packet.type === 'publish');

async function publish(broker: TestBroker, topicName: string, count: number): Promise<void> {
  for (const payload of range(count))
    void broker.broker.publish({ topicName, payload: Buffer.from(payload), qos: 1, retain: false });
  await broker.idle();
}

/** Acknowledges everything that has arrived at once, until nothing follows. Returns the batches of payloads. */
async function drain(broker: TestBroker, client: TestClient): Promise<string[][]> {
  const batches: string[][] = [];
  for (let batch = publishesOf(client); batch.length > 0; batch = publishesOf(client)) {
    batches.push(batch.map(({ payload }) => payload.toString()));
    for (const { packetId } of batch) client.puback(packetId);
    await broker.idle();
  }
  return batches;
}

/** A sixteenth of this memory holds about 13,000 messages in flight, and half of that is common to all clients. */
const start = (engine = { inflightMax: WINDOW }) => TestBroker.start({ memoryLimitBytes: 64 * MiB, engine });

async function connectFleet(
  broker: TestBroker,
  { name = 'device', count = DEVICES, filter = 'fleet', isClean = false } = {},
): Promise<TestClient[]> {
  const fleet: TestClient[] = [];
  for (const n of range(count)) {
    const device = await broker.connect(isClean ? { keepAlive: 0 } : persistent(`${name}-${n}`));
    await device.subscribe(filter.replace('%', n), { qos: 1 });
    fleet.push(device);
  }
  return fleet;
}

async function stallFleet(broker: TestBroker, options?: Parameters<typeof connectFleet>[1]): Promise<TestClient[]> {
  const fleet = await connectFleet(broker, options);
  await publish(broker, 'fleet', MESSAGES);
  return fleet;
}

async function connectBackend(broker: TestBroker): Promise<TestClient> {
  const backend = await broker.connect(persistent('backend'));
  await backend.subscribe('readings', { qos: 1 });
  return backend;
}

describe('With a fleet that has stopped answering', () => {
  it('further messages wait in the log, and follow the resends in order under other packet ids', async () => {
    await using broker = await start();
    const fleet = await stallFleet(broker);
    const sent = fleet.map(publishesOf);
    expect(sent.flat().length).toBeLessThan((DEVICES * WINDOW) / 2);
    for (const device of fleet) device.link.cut();
    for (const [n, earlier] of sent.entries()) {
      const device = await broker.connect(persistent(`device-${n}`));
      await broker.idle();
      const resent = device.pending.filter((packet) => packet.type === 'publish').filter(({ dup }) => dup);
      expect(resent.map(({ packetId }) => packetId)).toEqual(earlier.map(({ packetId }) => packetId));
      expect((await drain(broker, device)).flat()).toEqual(range(MESSAGES));
    }
    expect(Object.values(broker.broker.stats.messagesDropped).filter(Boolean)).toEqual([]);
    expect(broker.broker.stats.publishersPaused).toMatchObject({ queues: 0, subscriber: 0 });
  });

  it.each([
    ['persistent', false],
    ['clean', true],
  ])('the messages of share groups count too, for %s sessions', async (_, isClean) => {
    await using broker = await start();
    const fleet = await stallFleet(broker, { filter: '$share/g%/fleet', isClean });
    expect(fleet.flatMap((device) => device.pending).length).toBeLessThan((DEVICES * WINDOW) / 4);
    for (const device of fleet) expect((await drain(broker, device)).flat()).toEqual(range(MESSAGES));
  });

  it.each(['connected', 'offline', 'reconnected'])(
    'a backend that connects then gets full windows, before and after its first acknowledgement (%s fleet)',
    async (state) => {
      await using broker = await start();
      const fleet = await stallFleet(broker);
      if (state !== 'connected') for (const device of fleet) device.link.cut();
      if (state === 'reconnected') for (const n of range(DEVICES)) await broker.connect(persistent(`device-${n}`));
      const backend = await connectBackend(broker);
      await publish(broker, 'readings', 3 * WINDOW);
      expect((await drain(broker, backend)).map(({ length }) => length)).toEqual([WINDOW, WINDOW, WINDOW]);
    },
  );

  it('a backend that was connected before doubles its window with each batch', async () => {
    await using broker = await start();
    const backend = await connectBackend(broker);
    await stallFleet(broker);
    await publish(broker, 'readings', 3 * WINDOW);
    const batches = await drain(broker, backend);
    expect(batches.flat()).toEqual(range(3 * WINDOW));
    expect(batches[0]?.length).toBe(16);
    expect(batches.slice(0, 6).map(({ length }) => length)).toContain(WINDOW);
  });

  it('a client that waits for a full batch gets it once those sessions have ended', async () => {
    await using broker = await start();
    const backend = await connectBackend(broker);
    await stallFleet(broker);
    await publish(broker, 'readings', WINDOW);
    await broker.advance('3s');
    expect(backend.pending).toHaveLength(16);
    for (const n of range(DEVICES)) await broker.connect({ clientId: `device-${n}`, cleanStart: true });
    await broker.advance('1s');
    expect(backend.pending).toHaveLength(WINDOW);
  });

  it('a client that waits for a full batch gets it once those sessions are offline', async () => {
    await using broker = await start();
    const backend = await connectBackend(broker);
    const fleet = await stallFleet(broker);
    await publish(broker, 'readings', WINDOW);
    for (const device of fleet) device.link.cut();
    await broker.advance('1s');
    expect(backend.pending).toHaveLength(WINDOW);
  });

  it('a backend keeps its window beside offline sessions that had acknowledged large batches', async () => {
    await using broker = await start({ inflightMax: SMALL_WINDOW });
    const backend = await connectBackend(broker);
    const fleet = await connectFleet(broker, { count: 100 });
    await publish(broker, 'fleet', SMALL_WINDOW / 2);
    for (const device of fleet) await drain(broker, device);
    await publish(broker, 'fleet', SMALL_WINDOW);
    for (const device of fleet) device.link.cut();
    await publish(broker, 'readings', 2 * SMALL_WINDOW);
    expect((await drain(broker, backend)).map(({ length }) => length)).toEqual([SMALL_WINDOW, SMALL_WINDOW]);
  });

  it('a backend keeps the window that it had before', async () => {
    await using broker = await start();
    const backend = await connectBackend(broker);
    await publish(broker, 'readings', WINDOW);
    await drain(broker, backend);
    await stallFleet(broker);
    await broker.advance('1m');
    await publish(broker, 'readings', 2 * WINDOW);
    expect((await drain(broker, backend)).map(({ length }) => length)).toEqual([WINDOW, WINDOW]);
  });

  it('a backend regains its window beside connected devices that had acknowledged large batches', async () => {
    await using broker = await start({ inflightMax: SMALL_WINDOW });
    const backend = await connectBackend(broker);
    const fleet = await connectFleet(broker, { count: 100 });
    await publish(broker, 'fleet', SMALL_WINDOW);
    for (const device of fleet) await drain(broker, device);
    await broker.advance('2s');
    await publish(broker, 'fleet', SMALL_WINDOW);
    await publish(broker, 'readings', 4 * SMALL_WINDOW);
    const sizes: number[] = [];
    for (let round = 0; round < 6; round++) {
      await broker.advance('10s'); // its flush interval
      const batch = publishesOf(backend);
      sizes.push(batch.length);
      for (const { packetId } of batch) backend.puback(packetId);
      await broker.idle();
    }
    expect(sizes).toEqual([16, 32, 64, 128, SMALL_WINDOW, SMALL_WINDOW]);
  });

  it('a second fleet that stops answering leaves a full window for a backend that connects then', async () => {
    await using broker = await start();
    await stallFleet(broker);
    await connectFleet(broker, { name: 'second', filter: 'second' });
    await publish(broker, 'second', MESSAGES);
    const backend = await connectBackend(broker);
    await publish(broker, 'readings', WINDOW);
    expect(backend.pending).toHaveLength(WINDOW);
  });

  it('sessions that leave one by one with a full window stay within the limit, and leave the reserve', async () => {
    await using broker = await start();
    const fleet = await stallFleet(broker);
    for (const device of fleet) device.link.cut();
    let total = 0;
    for (const n of range(DEVICES)) {
      const device = await broker.connect(persistent(`device-${n}`));
      await broker.idle();
      total += publishesOf(device).length;
      device.link.cut();
    }
    expect(total).toBeLessThan(14_000);
    const backend = await connectBackend(broker);
    await publish(broker, 'readings', WINDOW);
    expect(backend.pending).toHaveLength(WINDOW);
  });
});
