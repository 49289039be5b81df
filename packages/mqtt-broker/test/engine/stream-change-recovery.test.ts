// Stream changes after a storage failure, and after a change of the broker mode.

import { afterEach, expect, it } from '@jest/globals';
import { type ShardId, StorageError } from '@robustmq/storage-adapter';
import { Cluster, type Life } from '../support/cluster-fixture.js';

let cluster: Cluster;

afterEach(() => cluster.close());

const activeOn = ({ engine }: Life) => engine.streams.status.active.map(({ name }) => name);

async function reload({ engine }: Life, streams: readonly string[]): Promise<void> {
  await cluster.during(engine.streams.set(streams));
  await cluster.pass(1_000);
}

it('a standalone broker completes a change after the first of two new shards could not be created', async () => {
  cluster = new Cluster({}, 'one');
  const life = await cluster.start(1);
  const createShard = life.storage.createShard.bind(life.storage);
  life.storage.createShard = (name, config) =>
    name.endsWith('0-a')
      ? Promise.reject(new StorageError('UNAVAILABLE', 'failure injected by a test'))
      : createShard(name, config);
  await reload(life, ['a a/#', 'b b/#']);
  expect(activeOn(life)).toEqual([]);
  life.storage.createShard = createShard;
  await cluster.pass(1_000);
  expect(activeOn(life)).toEqual(['a', 'b']);
});

it('a cluster can add a stream after a standalone broker had one in memory', async () => {
  cluster = new Cluster({}, 'one');
  const alone = await cluster.start(1, { streams: ['live store=memory live/#'] });
  await alone.storage.deleteShard('mqtt/default/streams/0-live' as ShardId); // as a restart does
  await cluster.stop(alone);
  cluster.mode = 'many';
  const first = await cluster.start(1);
  const second = await cluster.start(2, { streams: ['logs logs/#'] });
  await reload(first, ['logs logs/#']);
  expect([first, second].map(activeOn)).toEqual([['logs'], ['logs']]);
});

it('a cluster starts and adds a stream after a memory stream before another one was removed', async () => {
  cluster = new Cluster({ streams: ['logs logs/#'] }, 'one');
  const alone = await cluster.start(1, { streams: ['live store=memory live/#', 'logs logs/#'] });
  await alone.storage.deleteShard('mqtt/default/streams/0-live' as ShardId); // as a restart does
  await cluster.stop(alone);
  cluster.mode = 'many';
  const brokers = [await cluster.start(1), await cluster.start(2)];
  for (const one of brokers) await reload(one, ['logs logs/#', 'more more/#']);
  expect(brokers.flatMap(activeOn)).toEqual(['logs', 'more', 'logs', 'more']);
});
