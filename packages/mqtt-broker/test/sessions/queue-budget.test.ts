// Subscriber queues share a node-wide memory budget, and publishers are slowed before anything is dropped.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { TestBroker } from '../../src/testing/index.js';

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
  // A message below 1 KiB counts for each queue.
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
    expect(queuedBytes).toBeLessThanOrEqual(66 * KB); // exceeded by one message at most
    expect(messagesDropped.queueFull).toBeGreaterThan(300);
    expect(broker.broker.limits.countOf('node_queue')).toBe(messagesDropped.queueFull);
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
    expect(broker.broker.stats.queuedBytes).toBe(9 * (KB + 't'.length + 128));
    const { packetId } = await member.receive('publish');
    member.puback(packetId);
    await broker.idle();
    expect(broker.broker.stats.queuedBytes).toBe(8 * (KB + 't'.length + 128));
    member.link.cut();
    await broker.idle();
    expect(broker.broker.stats.queuedBytes).toBe(0);
    await broker.close();
  });
});
