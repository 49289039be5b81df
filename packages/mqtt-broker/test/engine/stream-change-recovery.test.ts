// Stream changes after a storage failure, a change of the broker mode, and beside a previous version.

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

/** Starts a broker whose list entry looks like that of the previous version. */
async function startPrevious(node: number, streams: readonly string[]): Promise<Life> {
  const life = await cluster.start(node, { streams });
  const report = life.cluster.reportStreams.bind(life.cluster);
  life.cluster.reportStreams = () => report(undefined as never);
  await reload(life, streams);
  return life;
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

it('the only upgraded node keeps the active streams when it restarts with others', async () => {
  cluster = new Cluster({ streams: ['logs logs/#'] });
  await startPrevious(1, ['logs logs/#']);
  await cluster.meta.delete({ key: 'mqtt/default/streams' }); // the previous version writes no plan
  await cluster.stop(await cluster.start(2));
  const again = await cluster.start(2, { streams: [] });
  await cluster.pass(1_000);
  expect(activeOn(again)).toEqual(['logs']);
  expect(again.engine.streams.status.pending?.reason).toContain('node 1 runs a previous version');
});

it('an upgraded node ignores a plan from before the previous version started', async () => {
  cluster = new Cluster();
  for (const streams of [['b b/#'], ['a a/#']]) await cluster.stop(await cluster.start(1, { streams }));
  await startPrevious(1, ['a a/#']);
  expect(activeOn(await cluster.start(2, { streams: ['b b/#'] }))).toEqual(['b']);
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
