// A storage restarts without its newest messages, as a stream with store=relaxed may after a crash. State that refers
// to their offsets must not be applied to the messages that reuse those offsets.

import { describe, expect, it } from '@jest/globals';
import type { Offset } from '@robustmq/storage-adapter';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

const run = useEngine();

/** Kills the broker, and restarts it with only `leaving` messages in each message shard. */
async function killAndLose(leaving: number, options: EngineOptions = ENGINE_OPTIONS): Promise<void> {
  run.storage.kill();
  run.metaClient.kill();
  const shards = [
    ...(await run.disk.listShards('mqtt/default/messages/')),
    ...(await run.disk.listShards('mqtt/default/streams/')),
  ];
  for (const id of shards) {
    const { config } = await run.disk.describeShard(id);
    const { records } = await run.disk.read(id, { from: 0 as Offset, maxRecords: leaving, maxBytes: 1 << 20 });
    await run.disk.deleteShard(id);
    await run.disk.createShard(id, config);
    if (records.length > 0)
      await run.disk.append(
        id,
        Array.from(records, ({ payload }) => ({ payload })),
      );
  }
  await run.start(options);
}

const fresh = Array.from({ length: 15 }, (_, i) => `new ${i}`);

async function publish(topicName: string, payloads: readonly string[]): Promise<void> {
  const publisher = await run.connect({ clientId: 'p' });
  for (const payload of payloads) publisher.publish(topicName, payload, { qos: 2 });
  await settle();
}

describe('After a storage has lost its newest messages', () => {
  it.each([1, 2] as const)('all later messages are delivered at QoS %i', async (qos) => {
    const held = new Set<number>();
    const before = await new ScriptedClient(run.clock, durable('s', { acks: 'manual' }), held).connect(run.engine);
    const { link } = before;
    before.subscribe('a', { qos });
    await settle();
    await publish(
      'a',
      Array.from({ length: 10 }, (_, i) => `old ${i}`),
    );
    for (const { packetId } of before.received.slice(0, 9)) {
      if (qos === 1) link.onPuback(packetId, 0);
      else link.onPubrec(packetId, 0);
      await settle();
      if (qos === 2) link.onPubcomp(packetId, 0);
    }
    await run.clock.advanceAndSettle(2000);
    await before.drop();
    await killAndLose(4);
    await publish('a', fresh);
    await run.engine.close();
    await run.start(ENGINE_OPTIONS);
    const after = await new ScriptedClient(run.clock, durable('s'), held).connect(run.engine);
    await settle();
    expect(after.payloads.filter((payload) => payload.startsWith('new'))).toEqual(fresh);
    expect(held.size).toBe(0);
  });

  it('a replay continues with later messages', async () => {
    const options = { ...ENGINE_OPTIONS, streams: ['st st/#'] };
    await run.killAndRestart(options);
    const before = await run.connect(durable('s'));
    before.subscribe('$replay/earliest/st/#');
    await publish(
      'st/a',
      Array.from({ length: 10 }, (_, i) => `old ${i}`),
    );
    expect(before.payloads).toHaveLength(10);
    await run.clock.advanceAndSettle(2000);
    await before.drop();
    await killAndLose(4, options);
    await publish('st/a', fresh);
    await run.engine.close();
    await run.start(options);
    const after = await run.connect(durable('s'));
    await settle();
    expect(after.payloads.slice(-fresh.length)).toEqual(fresh);
  });

  it('a QoS 2 message at the offset of a released one is still published once', async () => {
    const subscriber = await run.connect(durable('s'));
    subscriber.subscribe('a');
    const before = await run.connect(durable('p'));
    for (let i = 0; i < 10; i++) before.publish('a', `old ${i}`, { qos: 2 });
    await settle();
    await killAndLose(4);
    const sending = await run.connect(durable('p', { acks: 'manual' }));
    sending.publish('a', 'new', { qos: 2, packetId: 20 });
    await settle();
    await run.killAndRestart();
    const again = await run.connect(durable('p', { acks: 'manual' }));
    again.publish('a', 'new', { qos: 2, packetId: 20, dup: true });
    await settle();
    const { payloads } = await run.connect(durable('s'));
    expect(payloads.filter((payload) => payload === 'new')).toHaveLength(1);
  });
});
