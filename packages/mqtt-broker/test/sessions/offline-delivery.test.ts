// A client that was offline reads only its own messages when it reconnects, in publish order.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage, type ReadOptions, type ReadResult, type ShardId } from '@robustmq/storage-adapter';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

/** Counts the records that are read from message shards. */
class CountingStorage extends MemoryShardStorage {
  records = 0;

  protected override async _read(shard: ShardId, options: ReadOptions): Promise<ReadResult> {
    const result = await super._read(shard, options);
    if (shard.includes('/messages/')) this.records += result.records.length;
    return result;
  }
}

const durable = (clientId: string) => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 10_000 },
});

let meta: MemoryMeta;
let storage: CountingStorage;
let broker: TestBroker;

beforeEach(async () => {
  meta = createMemoryMeta();
  storage = new CountingStorage({ clock: new ManualClock() });
  broker = await TestBroker.start({ meta, storage });
});
afterEach(() => broker.close());

function payloads(client: TestClient): string[] {
  return client.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));
}

/** Subscribes a client and leaves it offline. */
async function subscribeAndLeave(clientId: string, ...filters: string[]): Promise<void> {
  const client = await broker.connect(durable(clientId));
  for (const filter of filters) await client.subscribe(filter, { qos: 1 });
  client.disconnect();
  await broker.idle();
}

async function publish(topics: readonly string[]): Promise<void> {
  const publisher = await broker.connect();
  for (const [n, topicName] of topics.entries()) {
    publisher.publish({ topicName, payload: `${n}`, qos: 1 });
    if (n % 1000 === 999) await broker.idle(); // within the receive maximum
  }
  await broker.idle();
  publisher.disconnect();
  await broker.idle();
}

const crowd = (count: number, topic = 'others/x') => Array.from({ length: count }, () => topic);

describe('A client that was offline', () => {
  it('gets the messages of a publisher in order, whatever their topics', async () => {
    await subscribeAndLeave('home', 'home/#');
    const topics = ['door/open', 'motion/hall', 'alarm/armed', 'door/closed', 'light/on', 'alarm/off', 'light/off'];
    await publish(topics.map((topic) => `home/${topic}`));
    const back = await broker.connect(durable('home'));
    await broker.idle();
    expect(payloads(back)).toEqual(topics.map((_, n) => `${n}`));
  });

  it.each(['without a restart', 'after a restart', 'after a kill'])(
    'reads its own messages and few others, %s',
    async (when) => {
      await subscribeAndLeave('recorder', 'others/#');
      await subscribeAndLeave('valve', 'valve');
      await publish(['valve', ...crowd(1500), 'valve', ...crowd(1500)]);
      if (when === 'after a restart') await broker.restart();
      if (when === 'after a kill') await broker.kill();
      await broker.advance('1s'); // after a start the log is scanned once for all sessions
      storage.records = 0;
      const back = await broker.connect(durable('valve'));
      await broker.idle();
      expect(payloads(back)).toEqual(['0', '1501']);
      expect(storage.records).toBeLessThan(40);
    },
  );

  it('gets its messages even if it reconnects before the log was scanned', async () => {
    await subscribeAndLeave('recorder', 'others/#');
    await subscribeAndLeave('valve', 'valve');
    await publish(['valve', ...crowd(3000), 'valve']);
    await broker.kill();
    const back = await broker.connect(durable('valve'));
    await broker.advance('1s');
    expect(payloads(back)).toEqual(['0', '3001']);
  });

  it('does not scan the log itself when a fleet reconnects before the shared scan', async () => {
    await subscribeAndLeave('recorder', 'others/#');
    const fleet = Array.from({ length: 20 }, (_, n) => `valve/${n}`);
    for (const clientId of fleet) await subscribeAndLeave(clientId, clientId);
    await publish([...fleet, ...crowd(3000), ...fleet]);
    await broker.kill();
    storage.records = 0;
    const back = await Promise.all(fleet.map((clientId) => broker.connect(durable(clientId))));
    await publish(fleet); // new messages stay ordered after queued ones
    await broker.advance('1s');
    for (const [n, client] of back.entries()) expect(payloads(client)).toEqual([`${n}`, `${3020 + n}`, `${n}`]);
    expect(storage.records).toBeLessThan(2 * 3040);
  });

  it('does not wait for the scan of a long log if it was nearly caught up', async () => {
    await subscribeAndLeave('away for long', 'others/#');
    await publish(crowd(5000));
    await subscribeAndLeave('recorder', '#');
    await publish(crowd(400));
    await broker.kill();
    storage.records = 0;
    const back = await broker.connect(durable('recorder'));
    await broker.idle(); // no time passes
    expect(payloads(back)).toEqual(Array.from({ length: 400 }, (_, n) => `${n}`));
    expect(storage.records).toBeLessThan(2500);
  });

  it('misses no message, with any filters and any reconnect times', async () => {
    const prng = createPrng(7);
    const names = ['a', 'b', 'c'];
    const filters = ['a/+', 'b/#', '+/c', 'c/c', 'a/a', '#'];
    const expected = new Map<string, string[]>();
    const wanted = new Map<string, string[]>();
    for (let n = 0; n < 6; n++) {
      const own = filters.filter(() => prng.chance(0.4));
      wanted.set(`c${n}`, own);
      expected.set(`c${n}`, []);
      await subscribeAndLeave(`c${n}`, ...own);
    }
    const matches = (filter: string, [first, second]: readonly string[]) =>
      filter === '#' || filter === `${first}/#` || [`${first}/+`, `+/${second}`, `${first}/${second}`].includes(filter);
    const got = new Map([...wanted.keys()].map((clientId) => [clientId, [] as string[]]));
    for (let round = 0; round < 60; round++) {
      const publisher = await broker.connect();
      for (let i = prng.between(1, 20); i > 0; i--) {
        const levels = [prng.pick(names), prng.pick(names)];
        const payload = `${round}/${i}`;
        publisher.publish({ topicName: levels.join('/'), payload, qos: 1 });
        for (const [clientId, own] of wanted)
          if (own.some((filter) => matches(filter, levels))) expected.get(clientId)?.push(payload);
      }
      await broker.idle();
      publisher.disconnect();
      if (prng.chance(0.1)) await broker.restart();
      const clientId = prng.pick([...wanted.keys()]);
      const client = await broker.connect(durable(clientId));
      await broker.idle();
      for (let packets = client.take(); packets.length > 0; packets = client.take()) {
        for (const packet of packets) {
          if (packet.type !== 'publish') continue;
          got.get(clientId)?.push(packet.payload.toString());
          client.puback(packet.packetId);
        }
        await broker.idle();
      }
      client.disconnect();
      await broker.idle();
      expect(got.get(clientId)).toEqual(expected.get(clientId));
    }
  });
});

describe('Messages queued in several message shards', () => {
  it('are delivered before new ones, which go to one shard and keep their order', async () => {
    await broker.close();
    const stores = { meta: createMemoryMeta(), storage: new CountingStorage({ clock: new ManualClock() }) };
    broker = await TestBroker.start({ ...stores, engine: { messageShards: 4 } });
    const topics = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    await subscribeAndLeave('home', '#');
    await publish(topics);
    await broker.close();
    broker = await TestBroker.start(stores);
    const publisher = await broker.connect();
    for (const topicName of topics) publisher.publish({ topicName, payload: `new ${topicName}`, qos: 1 });
    await broker.idle();
    const back = await broker.connect(durable('home'));
    for (const topicName of topics) publisher.publish({ topicName, payload: `newer ${topicName}`, qos: 1 });
    await broker.idle();
    const got = payloads(back);
    expect(got.slice(0, 8).sort()).toEqual(topics.map((_, n) => `${n}`));
    expect(got.slice(8)).toEqual([
      ...topics.map((topic) => `new ${topic}`),
      ...topics.map((topic) => `newer ${topic}`),
    ]);
  });
});
