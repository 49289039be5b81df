// The offsets indexed for an offline client equal those that a log scan finds, after any sequence of subscriptions,
// publishes, trims and restarts.
// [alone: many random histories, which take too long with three brokers]

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { Offset } from '@robustmq/storage-adapter';
import { StoredMessage } from '../../src/storage/log/stored-message.js';
import { UnreadOffsetTracker, type UnreadRange } from '../../src/storage/log/unread-offset-tracker.js';
import { TestBroker } from '../../src/testing/index.js';

/** Offsets that are closer may share a range (offset-ranges.ts). */
const GAP = 16;
const FILTERS = ['a/+', 'b/#', '+/c', 'c/c', 'a/a', '#'] as const;
const NAMES = ['a', 'b', 'c'] as const;

const { arrive } = UnreadOffsetTracker.prototype;
/** The undispatched ranges of the session that reconnected last. */
let noted: UnreadRange[] = [];
let broker: TestBroker;

beforeEach(async () => {
  UnreadOffsetTracker.prototype.arrive = function (this: UnreadOffsetTracker) {
    if (this.isOffline) noted = [...this.unreadRanges()];
    arrive.call(this);
  };
  broker = await TestBroker.start({ engine: { trimIntervalMs: 1_000 } });
});
afterEach(async () => {
  UnreadOffsetTracker.prototype.arrive = arrive;
  await broker.close();
});

const matches = (filter: string, topic: string) => {
  const [first, second] = topic.split('/');
  return ['#', `${first}/#`, `${first}/+`, `+/${second}`, topic].includes(filter);
};

/** Returns the offsets in the single message shard that match these filters. */
async function scan(filters: Iterable<string>): Promise<number[]> {
  const found: number[] = [];
  const [shard] = (await broker.storage.listShards()).filter((id) => id.includes('/messages/'));
  if (shard === undefined) return found;
  const { logStart, end } = await broker.storage.describeShard(shard);
  for (let at: number = logStart; at < end; ) {
    const page = await broker.storage.read(shard, { from: at as Offset, maxRecords: 1_000, maxBytes: 1e6 });
    for (const { offset, payload } of page.records) {
      const { topicName, qos } = new StoredMessage(payload);
      if (qos > 0 && [...filters].some((filter) => matches(filter, topicName))) found.push(offset);
    }
    at = page.next;
  }
  return found;
}

async function endOfLog(): Promise<number> {
  const [shard] = (await broker.storage.listShards()).filter((id) => id.includes('/messages/'));
  return shard === undefined ? 0 : (await broker.storage.describeShard(shard)).end;
}

/** Some topics are rare, so that their offsets are far apart. */
async function publishSome(prng: Prng): Promise<void> {
  const publisher = await broker.connect();
  const common = `${prng.pick(NAMES)}/b`;
  for (let i = prng.between(1, 80); i > 0; i--) {
    const topicName = prng.chance(0.05) ? `${prng.pick(NAMES)}/${prng.pick(NAMES)}` : common;
    publisher.publish({ topicName, payload: 'x', qos: 1 });
  }
  await broker.idle();
  publisher.disconnect();
  await broker.idle();
}

/** Reconnects, reads all queued messages, changes its subscriptions, and disconnects. */
async function passBy(clientId: string, filters: Set<string>, prng: Prng): Promise<void> {
  noted = [];
  const properties = { sessionExpiryInterval: 100_000 };
  const client = await broker.connect({ clientId, cleanStart: false, properties });
  await broker.idle();
  for (let packets = client.take(); packets.length > 0; packets = client.take()) {
    for (const packet of packets) if (packet.type === 'publish') client.puback(packet.packetId);
    await broker.idle();
  }
  const filter = prng.pick(FILTERS);
  if (filters.delete(filter)) await client.unsubscribe(filter);
  else {
    await client.subscribe(filter, { qos: 1, retainHandling: 2 });
    filters.add(filter);
  }
  client.disconnect();
  await broker.idle();
}

it.each([1, 2])(
  'the offline index matches the log after random subscriptions, messages, disconnects, trims and restarts: seed %i',
  async (seed) => {
    const prng = createPrng(seed);
    const clients = Array.from({ length: 5 }, (_, n) => ({ clientId: `c${n}`, filters: new Set<string>(), since: 0 }));
    let compared = 0;
    await passBy('recorder', new Set(), createPrng('recorder')); // some of them always have a subscriber
    for (let round = 0; round < 40; round++) {
      await publishSome(prng);
      if (prng.chance(0.3)) await broker.advance('2s'); // unneeded messages are trimmed
      if (prng.chance(0.2)) {
        await (prng.chance(0.5) ? broker.restart() : broker.kill());
        await broker.advance('2s'); // the log is scanned for all sessions
      }
      const client = prng.pick(clients);
      const wanted = await scan(client.filters);
      await passBy(client.clientId, client.filters, prng);
      const waits = wanted.filter((offset) => offset >= client.since);
      client.since = await endOfLog();
      const isNoted = (offset: number) => noted.some(({ offset: from, to }) => from <= offset && offset < to);
      expect(waits.filter((offset) => !isNoted(offset))).toEqual([]);
      // An uncommitted cursor is recovered at a lower offset, before messages that this client has already read.
      const isNear = (offset: number) => wanted.some((own) => Math.abs(own - offset) < GAP);
      const all = noted.flatMap(({ offset: from, to }) => Array.from({ length: to - from }, (_, i) => from + i));
      expect(all.filter((offset) => !isNear(offset))).toEqual([]);
      compared += waits.length;
    }
    expect(compared).toBeGreaterThan(100);
  },
);
