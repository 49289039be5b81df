import { afterEach, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, MemoryShards } from '@robustmq/storage-adapter';
import { startBroker } from '../../src/composition-root/start-broker.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { memoryLink, TestClient } from '../../src/testing/index.js';
import { TroubledStorage } from '../support/troubled-storage.js';

const opened: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close();
});

const SOLE_UNTIL_MS = 1_000;

async function startSoleBroker(clock: ManualClock, storage: MemoryShardStorage) {
  const startMs = clock.wallTime();
  const meta = createMemoryMeta({ clock });
  const broker = await startBroker(
    { listeners: [], sysIntervalMs: 0 },
    {
      storage,
      meta,
      clock,
      leaseExpiresAtMs: () => SOLE_UNTIL_MS,
      leaseExpiresAtWallMs: () => startMs + SOLE_UNTIL_MS,
    },
  );
  opened.push(async () => {
    const closed = broker.close();
    await clock.advanceAndSettle(10_000);
    await closed;
  });
  const open = () => {
    const link = memoryLink({ later: setImmediate });
    broker.accept(link.transport);
    return new TestClient(link, 5);
  };
  /** Connects a client, disconnects it, and returns its CONNACK. */
  const passBy = async () => {
    const client = open();
    const properties = { sessionExpiryInterval: 100_000 };
    const answer = await client.connect({ clientId: 'press', cleanStart: false, properties });
    client.disconnect();
    return answer;
  };
  return { broker, meta, open, passBy };
}

it.each([
  ['time has passed', (clock: ManualClock) => clock.advance(SOLE_UNTIL_MS)],
  ['the machine was suspended', (clock: ManualClock) => clock.suspend(SOLE_UNTIL_MS)],
])(
  'a message without persistent subscribers is stored only while another broker may have taken over: %s',
  async (_, pass) => {
    const clock = new ManualClock();
    const storage = new MemoryShardStorage({ clock });
    const { broker, open } = await startSoleBroker(clock, storage);
    const connect = async (clientId: string) => {
      const client = open();
      await client.connect({ clientId });
      return client;
    };
    const display = await connect('display'); // its session ends with the connection, so it needs no disk
    await display.subscribe('line/#', { qos: 1 });
    const press = await connect('press');

    const storedAfter = async (qos: 0 | 1) => {
      press.publish({ topicName: 'line/1', payload: 'x', qos });
      if (qos === 1) await press.receive('puback');
      await display.receive('publish');
      return broker.stats.messagesStored;
    };
    expect(await storedAfter(1)).toBe(0);
    clock.advance(1);
    pass(clock);
    expect(await storedAfter(1)).toBe(1);
    expect(await storedAfter(0)).toBe(1); // it has no delivery guarantee
  },
);

it('a session that another broker has taken over is not given to its client', async () => {
  const clock = new ManualClock();
  const shards = new MemoryShards();
  const storage = new MemoryShardStorage({ clock, shards });
  await storage.claim(1);
  const { passBy } = await startSoleBroker(clock, storage);
  await passBy();
  clock.advance(SOLE_UNTIL_MS);
  expect(await passBy()).toMatchObject({ reasonCode: 0, sessionPresent: true }); // storage accepts its writes
  await new MemoryShardStorage({ clock, shards }).claim(2);
  await expect(passBy()).rejects.toThrow('the connection was closed'); // without CONNACK, so that the client retries
});

it('a client is recorded as offline even if it was refused meanwhile', async () => {
  const clock = new ManualClock();
  const storage = new TroubledStorage({ clock });
  const { meta, passBy } = await startSoleBroker(clock, storage);
  await passBy();
  clock.advance(SOLE_UNTIL_MS);
  Object.assign(storage, { shards: '', trouble: 'refused' });
  await expect(passBy()).rejects.toThrow('the connection was closed');
  storage.trouble = 'none';
  await clock.advanceAndSettle(300_000);
  const kept = await new SessionStore(meta, 'default', { clock, logger: nullLogger }).read('press');
  expect(kept?.record.offlineSinceMs).toBeDefined();
});

it('the broker closes while the ownership check of a CONNECT has no outcome', async () => {
  const clock = new ManualClock();
  const storage = new TroubledStorage({ clock });
  const { broker, passBy } = await startSoleBroker(clock, storage);
  await passBy();
  clock.advance(SOLE_UNTIL_MS);
  Object.assign(storage, { shards: 'session-log', trouble: 'not stored, answer lost', reads: 'refused' });
  const connecting = passBy().catch(() => 'closed');
  await until(() => storage.trouble === 'none', { step: () => clock.advanceAndSettle(10) });
  const closing = broker.close().then(() => 'closed');
  await clock.advanceAndSettle(10_000);
  const outcome = await Promise.race([closing, 'pending']);
  storage.reads = 'answered';
  expect([outcome, await connecting]).toEqual(['closed', 'closed']);
});
