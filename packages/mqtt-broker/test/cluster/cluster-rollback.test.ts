// The storage loses its newest messages while all brokers are down, as in a power failure.

import { expect, it } from '@jest/globals';
import { assert } from '@robustmq/stdx/assert';
import { parseShardId } from '@robustmq/storage-adapter';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

it('sessions and subscriptions created after the lost messages get all later ones', async () => {
  const cluster = new Cluster({ trimIntervalMs: 5_000 });
  const before = await cluster.start(1);
  const session = (clientId: string) => durable(clientId, { expirySeconds: 3600 });
  const subscribe = async (clientId: string, filter: string) => {
    const client = await cluster.connect(before, session(clientId));
    client.subscribe(filter);
    await cluster.pass(100);
    await cluster.during(client.disconnect());
  };
  await subscribe('old', 't');
  await subscribe('widened', 'other');
  const publisher = await cluster.connect(before, { clientId: 'p' });
  for (let i = 0; i < 10; i++) publisher.publish('t', 'lost');
  await cluster.pass(100);
  await subscribe('new', 't');
  await subscribe('widened', 't');
  cluster.kill(before);
  const shard = cluster.disk.shards.get(parseShardId('mqtt/default/messages/0'));
  assert(shard?.end === 10, 'the messages were stored');
  Object.assign(shard, { records: [], end: 0, payloadBytes: 0 });

  const after = await cluster.start(1);
  const sent = Array.from({ length: 15 }, (_, i) => `${i}`);
  const again = await cluster.connect(after, { clientId: 'p' });
  for (const payload of sent) again.publish('t', payload);
  await cluster.pass(100);
  await cluster.stop(after); // the corrected offsets must have been stored
  const last = await cluster.start(2);
  for (const clientId of ['old', 'new', 'widened']) {
    const client = await cluster.connect(last, session(clientId));
    await cluster.pass(1_000);
    expect([clientId, client.payloads]).toEqual([clientId, sent]);
  }
  await cluster.close();
});

it.each(['one', 'many'] as const)('a replay whose cursor is lost resumes from its subscription: %s', async (mode) => {
  const cluster = new Cluster({ streams: ['sensors t'] }, mode);
  const publish = async (life: Life, payload: string) => {
    (await cluster.connect(life, { clientId: 'p' })).publish('t', payload);
    await cluster.pass(100);
  };
  const before = await cluster.start(1);
  const reader = await cluster.connect(before, durable('reader'));
  await publish(before, 'before the subscription');
  reader.subscribe('$replay/latest/t');
  await cluster.pass(100);
  await cluster.during(reader.disconnect());
  await cluster.stop(before);
  cluster.disk.groups.clear();

  const after = await cluster.start(1);
  await publish(after, 'after the failover');
  await cluster.stop(after);
  const back = await cluster.connect(await cluster.start(1), durable('reader'));
  await cluster.pass(1_000);
  expect(back.payloads).toEqual(['after the failover']);
  await cluster.close();
});
