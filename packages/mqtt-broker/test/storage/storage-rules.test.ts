// Storage rules place the messages of some topics in a different storage.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { type AppendResult, MemoryShardStorage, type ShardStorage } from '@robustmq/storage-adapter';
import { resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

const newStorage = () => new MemoryShardStorage({ clock: new ManualClock() });
const SESSION = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 86_400 } } as const;

/** Creates the dependencies that outlive a broker. */
function parts(storageRules: readonly string[], more: Partial<TestBrokerOptions> = {}): TestBrokerOptions {
  const lasting = { meta: createMemoryMeta(), storage: newStorage(), storages: { other: newStorage() } };
  return { ...lasting, engine: { storageRules, messageShards: 2 }, ...more };
}

const withRules = (options: TestBrokerOptions, storageRules: readonly string[]): TestBrokerOptions => ({
  ...options,
  engine: { ...options.engine, storageRules },
});

async function publish(broker: TestBroker, ...topics: string[]): Promise<void> {
  const client = await broker.connect();
  for (const topicName of topics) {
    client.publish({ topicName, payload: topicName, qos: 1 });
    await client.receive('puback');
  }
}

/** Connects as the reader, and acknowledges its queued messages. */
async function fetched(broker: TestBroker, { isSorted = true } = {}): Promise<string[]> {
  const client: TestClient = await broker.connect(SESSION);
  await broker.idle();
  const seen: string[] = [];
  while (client.pending.length > 0) {
    const { packetId, payload } = await client.receive('publish');
    client.puback(packetId);
    seen.push(payload.toString());
  }
  await broker.idle();
  client.disconnect();
  await broker.idle();
  return isSorted ? seen.sort() : seen;
}

async function subscribed(broker: TestBroker): Promise<void> {
  const reader = await broker.connect(SESSION);
  await reader.subscribe('#', { qos: 1 });
  reader.disconnect();
  await broker.idle();
}

/** Counts the messages that the storage holds for sessions. */
async function messagesIn(storage: ShardStorage | undefined): Promise<number> {
  const shards = (await storage?.listShards('mqtt/default/')) ?? [];
  const ofMessages = shards.filter((shard) => /\/(messages|at)\//.test(shard));
  const described = await Promise.all(ofMessages.map((shard) => storage?.describeShard(shard)));
  return described.reduce((sum, found) => sum + (found ? found.end - found.logStart : 0), 0);
}

describe('storage rules', () => {
  it.each([
    [['redis'], /the format is "<storage> <topic filter>"/],
    [['re/dis a/#'], /a storage name must be/],
    [['redis a#'], /does not fill a level/],
    [['redis $share/g/a'], /must not have \$share/],
  ])('%j are rejected', (storageRules, why) => {
    expect(() => resolveEngineOptions({ storageRules })).toThrow(why);
  });

  it('place messages by the first matching rule, and a session gets them from all storages after a crash', async () => {
    const options = parts(['default far/but/near', 'other far/#']);
    await using broker = await TestBroker.start(options);
    await subscribed(broker);
    await publish(broker, 'near/1', 'far/1', 'far/but/near', 'far/2');
    expect([await messagesIn(options.storage), await messagesIn(options.storages?.['other'])]).toEqual([2, 2]);
    await broker.kill();
    expect(await fetched(broker)).toEqual(['far/1', 'far/2', 'far/but/near', 'near/1']);
    await broker.kill();
    expect(await fetched(broker)).toEqual([]);
    await broker.advance('2m');
    expect([await messagesIn(options.storage), await messagesIn(options.storages?.['other'])]).toEqual([0, 0]);
  });

  it('may change: queued messages are delivered from where they are stored', async () => {
    const options = parts(['other far/#']);
    const before = await TestBroker.start(options);
    await subscribed(before);
    await publish(before, 'near/1', 'far/1');
    await before.close();
    await using after = await TestBroker.start(withRules(options, ['other near/#']));
    await publish(after, 'near/2', 'far/2');
    expect(await fetched(after)).toEqual(['far/1', 'far/2', 'near/1', 'near/2']);
  });

  it('may change: a topic keeps its order', async () => {
    const options = parts([]);
    const steps = [['other t'], ['other elsewhere'], ['other t']];
    for (const [n, rules] of steps.entries()) {
      await using broker = await TestBroker.start(withRules(options, rules));
      if (n === 0) await subscribed(broker);
      await broker.broker.publish({ topicName: 't', payload: `${n}`, qos: 1 });
      if (n === 2) expect(await fetched(broker, { isSorted: false })).toEqual(['0', '1', '2']);
    }
  });

  it('prevent the removal of a storage that may hold queued messages, and name the missing one', async () => {
    const options = parts(['other far/#']);
    await (await TestBroker.start(options)).close();
    const without = { ...withRules(options, []), storages: {} };
    await expect(TestBroker.start(without)).rejects.toThrow(/messages of topics are in the storage "other"/);
    await expect(TestBroker.start(parts(['redis far/#']))).rejects.toThrow(/names the storage "redis"; given: other/);
    await (await TestBroker.start(withRules(options, []))).close(); // without a rule it only has to be configured
  });

  it('do not block publishers to other storages when one storage does not respond', async () => {
    const stuck = new (class extends MemoryShardStorage {
      protected override _append = () => new Promise<AppendResult>(() => {});
    })({ clock: new ManualClock() });
    const options = parts(['other far/#'], { storages: { other: stuck } });
    const engine = { ...options.engine, appendingMessagesMax: 4 };
    const broker = await TestBroker.start({ ...options, engine });
    await subscribed(broker);
    const waits = await broker.connect();
    for (let i = 0; i < 10; i++) waits.publish({ topicName: 'far/1', payload: 'x', qos: 1 });
    await broker.idle();
    expect(broker.broker.stats.publishersPaused.storage).toBe(1);
    await publish(broker, 'near/1', 'near/2', 'near/3', 'near/4', 'near/5', 'near/6');
    expect(broker.broker.stats.publishersPaused.storage).toBe(1);
    await broker.kill(); // nothing else ends a request that never completes
    await broker.close();
  });

  it('apply only to messages; a stream names its own storage, and keeps it', async () => {
    const options = parts(['other far/#']);
    const streams = ['log store=other log/#', 'near near/#'];
    const withStreams = { ...options, engine: { ...options.engine, streams } };
    const before = await TestBroker.start(withStreams);
    await publish(before, 'log/1', 'near/1', 'log/2');
    expect(await messagesIn(options.storages?.['other'])).toBe(2);
    await before.close();
    await using after = await TestBroker.start(withStreams);
    const reader = await after.connect();
    await reader.subscribe('$replay/earliest/log/#', { qos: 0 });
    expect((await reader.receive('publish')).payload.toString()).toBe('log/1');
    expect((await reader.receive('publish')).payload.toString()).toBe('log/2');
  });
});
