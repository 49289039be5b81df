import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, parseShardId } from '@robustmq/storage-adapter';
import { resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import type { Discard } from '../../src/index.js';
import { TestBroker } from '../../src/testing/index.js';
import { createTestEngine } from '../support/create-test-engine.js';

it('gives new and existing message shards the size limit, but not the age limit', async () => {
  const clock = new ManualClock();
  const storage = new MemoryShardStorage({ clock });
  const shard = parseShardId('mqtt/default/messages/0');
  const configWith = async (messageRetentionMs: number, messageRetentionBytes: number) => {
    const options = resolveEngineOptions({ messageShards: 1, messageRetentionMs, messageRetentionBytes });
    const engine = await createTestEngine(options, { storage, clock, meta: createMemoryMeta() });
    const { config } = await storage.describeShard(shard);
    await engine.close();
    return config;
  };
  expect(await configWith(60_000, 0)).toEqual({ cleanup: 'delete' });
  expect(await configWith(0, 5000)).toEqual({ cleanup: 'delete', retentionBytes: 5000 });
  expect(await configWith(0, 0)).toEqual({ cleanup: 'delete' });
});

it('records what retention has deleted also if the shutdown begins during the backlog scan', async () => {
  const discards: Discard[] = [];
  const test = await TestBroker.start({ hooks: { onDiscard: (discard) => void discards.push(discard) } });
  const device = await test.connect({
    clientId: 'device',
    cleanStart: false,
    properties: { sessionExpiryInterval: 3600 },
  });
  await device.subscribe('t', { qos: 1 });
  device.disconnect();
  await test.idle();
  for (const payload of ['1', '2', '3']) await test.broker.publish({ topicName: 't', payload, qos: 1 });
  await test.kill(); // the scan then pauses after its first page, until the clock advances
  const shard = parseShardId('mqtt/default/messages/0');
  await test.storage.trim(shard, (await test.storage.describeShard(shard)).end);
  await test.close();
  expect(discards).toMatchObject([{ queue: 'device', cause: 'retention', messages: 3 }]);
});
