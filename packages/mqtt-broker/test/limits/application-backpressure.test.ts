// The application's publishes wait in order while a queue that they have filled drains. Every such wait ends.

import { describe, expect, it } from '@jest/globals';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { TestBroker } from '../../src/testing/index.js';

const labels = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, n) => `m${from + n}`);

async function start(engine: EngineOptions, qos: 0 | 1 = 1) {
  const broker = await TestBroker.start({ engine: { inflightMax: 20, ...engine } });
  const subscriber = await broker.connect({ keepAlive: 0 });
  await subscriber.subscribe('rows', { qos });
  const resolved: string[] = [];
  const publish = async (from: number, to: number, bytes = 100): Promise<void> => {
    for (const label of labels(from, to))
      broker.broker.publish({ topicName: 'rows', payload: labelledPayload(label, bytes) }).then(
        () => resolved.push(label),
        (error: unknown) => resolved.push(String(error)),
      );
    await broker.idle();
  };
  /** Acknowledges the messages that have arrived. */
  const read = async (): Promise<string[]> => {
    const packets = subscriber.take().filter((packet) => packet.type === 'publish');
    if (qos === 1) for (const { packetId } of packets) subscriber.puback(packetId);
    await broker.idle();
    return packets.map(({ payload }) => checkedLabelOf(payload));
  };
  const drain = async (): Promise<string[]> => {
    const arrived: string[] = [];
    while (subscriber.pending.length > 0) arrived.push(...(await read()));
    return arrived;
  };
  /** Publishes from a client, and lets its pauses end. */
  const flood = async (count: number): Promise<void> => {
    const device = await broker.connect({ keepAlive: 0 });
    for (let n = 0; n < count; n++)
      device.publish({ topicName: 'rows', payload: labelledPayload('device', 100), qos: 1 });
    await broker.advance('2s');
  };
  const dropped = () => broker.broker.stats.messagesDiscarded.queueFull;
  return {
    broker,
    subscriber,
    resolved,
    publish,
    flood,
    read,
    drain,
    dropped,
    [Symbol.asyncDispose]: () => broker.close(),
  };
}

describe('A burst of unawaited publishes', () => {
  it.each([
    ['a limit on messages', { queuedMessagesMax: 50 }, 100],
    ['a limit on bytes', { queuedBytesMax: 5 * KiB }, 100],
    ['the budget of the node', { queuedNodeBytesMax: 100 * KiB }, 100],
    ['the budget for large messages', { queuedNodeBytesMax: 8 * MiB }, 70 * KiB],
  ])('reaches a reading subscriber whole and in order, beyond %s', async (_, engine, bytes) => {
    await using at = await start(engine);
    await at.publish(0, 300, bytes);
    expect(await at.drain()).toEqual(labels(0, 300));
    expect(at.resolved).toEqual(labels(0, 300));
  });

  it('reaches it also if the messages are first stored for another subscriber', async () => {
    await using at = await start({ queuedNodeBytesMax: 16 * MiB });
    const archive = await at.broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
    await archive.subscribe('rows', { qos: 1 });
    archive.link.cut();
    await at.publish(0, 500, 50 * KiB);
    expect(await at.drain()).toEqual(labels(0, 500));
  });

  it('reaches a subscriber at QoS 0 beyond its burst limit', async () => {
    await using at = await start({ queuedNodeBytesMax: 8 * MiB }, 0);
    at.subscriber.link.freeze();
    await at.publish(0, 1000, 3000);
    at.subscriber.link.thaw();
    await at.broker.idle();
    expect(await at.drain()).toEqual(labels(0, 1000));
  });

  it('reaches it at QoS 0 also if the messages are first stored', async () => {
    await using at = await start({}, 0);
    const archive = await at.broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
    await archive.subscribe('rows', { qos: 1 });
    archive.link.cut();
    at.subscriber.link.freeze();
    await at.publish(0, 1000, 20 * KiB);
    at.subscriber.link.thaw();
    await at.broker.idle();
    expect(await at.drain()).toEqual(labels(0, 1000));
  });

  it('waits once for a subscriber at QoS 0 that does not catch up', async () => {
    await using at = await start({ queuedNodeBytesMax: 8 * MiB }, 0);
    at.subscriber.link.freeze();
    await at.publish(0, 1000, 3000);
    await at.broker.advance('5s');
    await at.publish(1000, 1010, 3000);
    expect(at.resolved).toEqual(labels(0, 1010));
  });

  it('does not wait for a queue that clients fill faster than it drains', async () => {
    await using at = await start({ queuedNodeBytesMax: 4 * MiB });
    await at.flood(3000);
    await at.publish(0, 2);
    for (let round = 0; round < 3; round++) {
      await at.flood(40);
      await at.read();
    }
    await at.publish(2, 10);
    expect(at.resolved).toEqual(labels(0, 10));
  });

  it('waits only for its own messages in a queue that clients have filled', async () => {
    await using at = await start({ queuedNodeBytesMax: 4 * MiB });
    await at.flood(3400);
    await at.publish(0, 2);
    await at.read();
    expect(at.resolved).toEqual(labels(0, 2));
  });

  it('waits for as long as the subscriber moves', async () => {
    await using at = await start({ queuedMessagesMax: 10 });
    await at.publish(0, 100);
    const arrived: string[] = [];
    for (let round = 0; round < 5; round++) {
      await at.broker.advance('4900ms');
      arrived.push(...(await at.read()));
    }
    expect(arrived.concat(await at.drain())).toEqual(labels(0, 100));
  });

  it('waits five seconds for a stalled subscriber, and not again until it has moved', async () => {
    await using at = await start({ queuedMessagesMax: 10 });
    await at.publish(0, 100);
    await at.broker.advance('4999ms');
    expect(at.resolved).toEqual(labels(0, 30));
    await at.broker.advance('1ms');
    await at.publish(100, 200);
    expect([at.resolved, at.dropped()]).toEqual([labels(0, 200), 170]);
    await at.read();
    await at.publish(200, 300);
    expect(await at.drain()).toEqual([...labels(20, 30), ...labels(200, 300)]);
  });

  it('proceeds when too much waits, and does not wait again until the subscriber has caught up', async () => {
    await using at = await start({ inflightMax: 1, queuedMessagesMax: 10 });
    await at.publish(0, 11);
    const payload = Buffer.alloc(16 * MiB);
    await Promise.all(Array.from({ length: 8 }, () => at.broker.broker.publish({ topicName: 'other', payload })));
    await at.read();
    await at.publish(11, 20);
    expect([at.resolved, at.dropped()]).toEqual([labels(0, 20), 8]);
    await at.drain();
    await at.publish(20, 40);
    expect(await at.drain()).toEqual(labels(20, 40));
  });

  it('proceeds when the subscriber disconnects', async () => {
    await using at = await start({ queuedMessagesMax: 10 });
    await at.publish(0, 100);
    at.subscriber.link.cut();
    await at.broker.idle();
    expect(at.resolved).toEqual(labels(0, 100));
  });

  it('reaches the other subscribers before close() disconnects them', async () => {
    await using at = await start({ queuedMessagesMax: 10 });
    const other = await at.broker.connect();
    await other.subscribe('rows', { qos: 0 });
    await at.publish(0, 100);
    await at.broker.broker.close();
    await at.broker.idle();
    expect(at.resolved).toEqual(labels(0, 100));
    expect(other.pending.filter(({ type }) => type === 'publish')).toHaveLength(100);
  });

  it('delays neither the HTTP API nor a plug-in', async () => {
    await using at = await start({ queuedMessagesMax: 10 });
    await at.publish(0, 100);
    const { running } = at.broker;
    const message = { topicName: 'other', payload: 'now' };
    running.aedes.hostPlugins();
    await running.publishAndReport(message);
    await running.publishAsBroker(message);
    await new Promise((resolve) => running.aedes.publish({ topic: 'other', payload: 'now', qos: 1 }, resolve));
    expect(at.resolved).toEqual(labels(0, 30));
  });
});
