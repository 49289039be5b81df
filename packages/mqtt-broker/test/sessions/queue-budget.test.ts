// Subscriber queues share a node-wide memory budget, and publishers are slowed before anything is dropped.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const KB = 1024;

/** Starts `count` subscribers that acknowledge nothing, so that their windows are full after one message. */
async function start(count: number, queuedNodeBytesMax: number) {
  const broker = await TestBroker.start({ meta: createMemoryMeta(), engine: { inflightMax: 1, queuedNodeBytesMax } });
  const stuck = [];
  for (let i = 0; i < count; i++) {
    const client = await broker.connect();
    await client.subscribe('t', { qos: 1 });
    stuck.push(client);
  }
  const publisher = await broker.connect();
  const publish = (n: number) => publisher.publish({ topicName: 't', qos: 1, payload: Buffer.alloc(1000, n) });
  return { broker, stuck, publisher, publish };
}

describe('The queues of a node', () => {
  it('pause publishers above three quarters of the budget until subscribers have caught up; nothing is dropped', async () => {
    const { broker, stuck, publisher, publish } = await start(4, 64 * KB);
    for (let n = 0; n < 20; n++) {
      publish(n);
      await broker.idle();
    }
    const acked = publisher.pending.length;
    expect(acked).toBeLessThan(20);
    expect(broker.broker.stats.publishersPaused.queues).toBe(1);
    expect(broker.broker.stats.queuedBytes).toBeGreaterThan(48 * KB);
    for (const client of stuck)
      while (client.pending.length > 0) {
        client.puback((await client.receive('publish')).packetId);
        await broker.idle();
      }
    for (const client of stuck)
      while (client.pending.length > 0) {
        client.puback((await client.receive('publish')).packetId);
        await broker.idle();
      }
    expect(publisher.pending).toHaveLength(20);
    expect(broker.broker.stats).toMatchObject({ queuedBytes: 0, messagesDelivered: 80 });
    expect(broker.broker.stats.messagesDropped.queueFull).toBe(0);
    await broker.close();
  });

  // [attack 31]
  it('resume publishers after a second if subscribers are stalled, and drop and count messages beyond the budget', async () => {
    const { broker, stuck, publisher, publish } = await start(4, 64 * KB);
    for (let n = 0; n < 100; n++) publish(n);
    await broker.idle();
    for (let n = 0; n < 100 && publisher.pending.length < 100; n++) {
      publisher.ping(); // each arrives in its own chunk
      await broker.idle();
      await broker.advance('1s');
    }
    expect(publisher.pending.filter(({ type }) => type === 'puback')).toHaveLength(100);
    const { queuedBytes, messagesDropped } = broker.broker.stats;
    expect(queuedBytes).toBeLessThanOrEqual(68 * KB); // exceeded by one message at most
    expect(messagesDropped.queueFull).toBeGreaterThan(300);
    expect(broker.running.limits.countOf('node_queue')).toBe(messagesDropped.queueFull);
    // The memory of queued messages is released when their clients disconnect.
    for (const client of stuck) client.link.cut();
    await broker.idle();
    expect(broker.broker.stats.queuedBytes).toBe(0);
    publish(1);
    await broker.idle();
    expect(publisher.pending.at(-1)).toMatchObject({ type: 'puback', reasonCode: 0x10 });
    await broker.close();
  });

  it('release the memory queued for a shared subscription [alone: beside peers its queue is in the log]', async () => {
    const { broker, publisher } = await start(0, 64 * KB);
    const member = await broker.connect();
    await member.subscribe('$share/g/t', { qos: 1 });
    for (let n = 0; n < 10; n++) publisher.publish({ topicName: 't', qos: 1, payload: Buffer.alloc(KB) });
    await broker.idle();
    const each = broker.broker.stats.queuedBytes / 9;
    expect(each).toBeGreaterThan(KB);
    const { packetId } = await member.receive('publish');
    member.puback(packetId);
    await broker.idle();
    expect(broker.broker.stats.queuedBytes).toBe(8 * each);
    member.link.cut();
    await broker.idle();
    expect(broker.broker.stats.queuedBytes).toBe(0);
    await broker.close();
  });
});

describe('A paused subscriber', () => {
  const labels = (from: number, to: number) => Array.from({ length: to - from }, (_, n) => `m${from + n}`);

  async function startPaused(engine: { queuedNodeBytesMax?: number; queuedBytesMax?: number }) {
    const broker = await TestBroker.start({ engine: { inflightMax: 1, ...engine } });
    const subscribe = async (topic: string): Promise<TestClient> => {
      const client = await broker.connect({ clientId: topic, keepAlive: 0 });
      await client.subscribe(topic, { qos: 1 });
      return client;
    };
    const publisher = await broker.connect({ keepAlive: 0 });
    const publish = async (topicName: string, count: number, bytes: number): Promise<void> => {
      for (const label of labels(0, count))
        publisher.publish({ topicName, payload: Buffer.from(labelledPayload(label, bytes)), qos: 1 });
      await broker.idle();
      await broker.advance('3s');
    };
    const drain = async (client: TestClient): Promise<string[]> => {
      const arrived: string[] = [];
      while (client.pending.length > 0) {
        const { packetId, payload } = await client.receive('publish');
        arrived.push(checkedLabelOf(payload));
        client.puback(packetId);
        await broker.idle();
      }
      return arrived;
    };
    return { broker, subscribe, publish, drain };
  }

  it('may use the whole budget', async () => {
    const { broker, subscribe, publish, drain } = await startPaused({ queuedNodeBytesMax: 32 * 1024 * KB });
    const paused = await subscribe('a');
    await publish('a', 1500, 20 * KB);
    expect(await drain(paused)).toEqual(labels(0, 1500));
    await broker.close();
  });

  it.each([
    ['small', 10],
    ['large', 100],
  ])('loses %s messages before a larger queue does, once it has stalled', async (_, size) => {
    const queuedNodeBytesMax = size * (size > 64 ? 200 : 110) * KB; // holds about 100 messages
    const { broker, subscribe, publish, drain } = await startPaused({ queuedNodeBytesMax });
    const [first, second, healthy] = [await subscribe('first'), await subscribe('second'), await subscribe('healthy')];
    await publish('first', 25, size * KB);
    await publish('second', 25, size * KB);
    await broker.advance('27s');
    await publish('healthy', 65, size * KB);
    expect(await drain(healthy)).toEqual(labels(0, 65));
    expect(await drain(second)).toEqual(labels(0, 25));
    expect((await drain(first)).length).toBeLessThan(25);
    await broker.close();
  });

  it('is not stalled while it acknowledges a message within every 30 seconds', async () => {
    const { broker, subscribe, publish, drain } = await startPaused({ queuedNodeBytesMax: 1100 * KB });
    const [slow] = [await subscribe('slow'), await subscribe('large')];
    await publish('slow', 25, 10 * KB);
    await broker.advance('26s');
    slow.puback((await slow.receive('publish')).packetId);
    await broker.idle();
    await broker.advance('26s');
    await publish('large', 100, 10 * KB);
    expect(broker.broker.stats.messagesDiscarded.queueFull).toBeGreaterThan(0);
    expect(await drain(slow)).toEqual(labels(1, 25));
    await broker.close();
  });

  it('pauses nobody once it has stalled, and does not count toward the pauses of others', async () => {
    const { broker, subscribe, publish } = await startPaused({ queuedNodeBytesMax: 4096 * KB });
    const topics = ['a', 'b', 'c', 'd'];
    for (const topic of [...topics, 'healthy']) await subscribe(topic);
    for (const topic of topics) await publish(topic, 2, KB);
    await broker.advance('30s');
    for (const topic of topics) await publish(topic, 110, 10 * KB);
    await publish('healthy', 20, 10 * KB);
    expect(broker.broker.stats.messagesDiscarded.queueFull).toBeGreaterThan(0);
    expect(broker.broker.stats.publishersPaused).toMatchObject({ queues: 0, subscriber: 0 });
    await broker.close();
  });

  it('alone pauses only its own publishers', async () => {
    const { broker, subscribe } = await startPaused({ queuedNodeBytesMax: 512 * KB });
    await subscribe('large');
    await subscribe('small');
    const [flooding, other] = [await broker.connect(), await broker.connect()];
    for (let n = 0; n < 50; n++) flooding.publish({ topicName: 'large', qos: 1, payload: Buffer.alloc(10 * KB, n) });
    await broker.idle();
    expect(flooding.pending.length).toBeLessThan(50);
    for (const topicName of ['small', 'small', 'small', 'none', 'none']) other.publish({ topicName, qos: 1 });
    await broker.idle();
    expect(other.pending).toHaveLength(5);
    await broker.close();
  });

  it('keeps to a limit that is set', async () => {
    const { broker, subscribe, publish, drain } = await startPaused({ queuedBytesMax: 1024 * KB });
    const paused = await subscribe('a');
    await publish('a', 20, 100 * KB);
    expect(await drain(paused)).toEqual(labels(0, 11));
    await broker.close();
  });

  it('takes at most half of the budget for large messages, and yields its oldest messages to a smaller queue', async () => {
    const { broker, subscribe, publish, drain } = await startPaused({ queuedNodeBytesMax: 16 * 1024 * KB });
    const [large, small] = [await subscribe('large'), await subscribe('small')];
    await publish('large', 100, 100 * KB);
    expect(broker.broker.stats.messagesDiscarded.queueFull).toBe(18);
    await publish('small', 21, 100 * KB);
    expect(await drain(small)).toEqual(labels(0, 21));
    expect(await drain(large)).toEqual(['m0', ...labels(21, 82)]);
    expect(broker.broker.stats).toMatchObject({ queuedBytes: 0, messagesDiscarded: { queueFull: 38 } });
    await broker.close();
  });

  it.each([1, 100])('loses messages of %i KiB before a smaller queue does, once the budget is full', async (size) => {
    const limits = { queuedNodeBytesMax: 2048 * KB, queuedBytesMax: 4096 * KB };
    const { broker, subscribe, publish, drain } = await startPaused(limits);
    const [large, small] = [await subscribe('large'), await subscribe('small')];
    const count = Math.ceil(3000 / size);
    await publish('large', count, size * KB);
    await publish('small', 5, size * KB);
    expect(await drain(small)).toEqual(labels(0, 5));
    expect((await drain(large)).length + broker.broker.stats.messagesDiscarded.queueFull).toBe(count);
    await broker.close();
  });
});

it.each([
  [512, undefined, 1.875],
  [512, 96 * KB * KB, 1],
  [4096, undefined, 1],
])('with %i MiB and the limit %s, the objects of a queued message count %d times', async (mib, limit, weight) => {
  const queuedWith = async (memoryLimitBytes: number) => {
    const engine = { inflightMax: 1, ...(limit && { queuedNodeBytesMax: limit }) };
    const broker = await TestBroker.start({ meta: createMemoryMeta(), memoryLimitBytes, engine });
    const [stuck, publisher] = [await broker.connect(), await broker.connect()];
    await stuck.subscribe('t', { qos: 1 });
    for (let n = 0; n < 10; n++) publisher.publish({ topicName: 't', qos: 1, payload: Buffer.of(n) });
    await broker.idle();
    const { queuedBytes } = broker.broker.stats;
    await broker.close();
    return queuedBytes;
  };
  expect((await queuedWith(mib * KB * KB)) / (await queuedWith(KB ** 4))).toBeCloseTo(weight, 1);
});
