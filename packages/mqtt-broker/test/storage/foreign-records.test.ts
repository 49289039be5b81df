// A message shard with several writers, as when brokers share one log.

import { describe, expect, it } from '@jest/globals';
import type { ShardId } from '@robustmq/storage-adapter';
import { encodeStoredMessage } from '../../src/storage/log/stored-message.js';
import { durable, settle, useEngine } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const run = useEngine();
const PREFIX = 'mqtt/default/messages/';

/** Appends a message as another broker would, without notifying this one. */
async function appendForeign(shard: ShardId, payload: string): Promise<void> {
  const message = {
    topicName: 't',
    payload: Buffer.from(payload),
    qos: 1,
    retain: false,
    properties: undefined,
  } as const;
  const record = {
    payload: encodeStoredMessage({ ...message, publisherId: 'x', publishedAtMs: 0, expiresAtMs: undefined }),
  };
  await run.disk.append(shard, [record]);
}

/** Returns the shard of the topic, which afterwards contains one message. */
async function findShard(publisher: ScriptedClient): Promise<ShardId> {
  publisher.publish('t', 'own 0', { qos: 1 });
  await settle();
  for (const shard of await run.disk.listShards(PREFIX))
    if ((await run.disk.describeShard(shard)).end > 0) return shard;
  throw new Error('nothing was stored');
}

describe('Messages stored by other brokers', () => {
  it('reach all log readers in offset order, and are read only once [alone: counts reads]', async () => {
    const readers = await Promise.all(['a', 'b', 'c'].map((clientId) => run.connect(durable(clientId))));
    for (const reader of readers) reader.subscribe('t');
    const member = await run.connect(durable('member'));
    member.subscribe('$share/g/t');
    const live = await run.connect({ clientId: 'live' });
    live.subscribe('t');
    const publisher = await run.connect({ clientId: 'p' });
    const shard = await findShard(publisher);
    let reads = 0;
    const read = run.storage.read.bind(run.storage);
    run.storage.read = (...given) => {
      if (given[0] === shard) reads++;
      return read(...given);
    };

    await appendForeign(shard, 'foreign 1');
    await appendForeign(shard, 'foreign 2');
    publisher.publish('t', 'own 3', { qos: 1 });
    publisher.publish('t', 'own 4', { qos: 1 });
    await settle();
    publisher.publish('t', 'own 5', { qos: 1 });
    await settle();

    const all = ['own 0', 'foreign 1', 'foreign 2', 'own 3', 'own 4', 'own 5'];
    for (const reader of [...readers, member]) expect(reader.payloads).toEqual(all);
    expect(live.payloads).toEqual(all.filter((payload) => payload.startsWith('own'))); // it reads no log
    expect(reads).toBeLessThanOrEqual(2); // with four log readers
  });

  it('are queued for a session that disconnects before they are read', async () => {
    const reader = await run.connect(durable('a'));
    reader.subscribe('t');
    const publisher = await run.connect({ clientId: 'p' });
    const shard = await findShard(publisher);
    await reader.drop();
    await appendForeign(shard, 'foreign 1');
    publisher.publish('t', 'own 2', { qos: 1 });
    await settle();
    const back = await run.connect(durable('a'));
    await settle();
    expect(back.payloads).toEqual(['foreign 1', 'own 2']);
  });
});
