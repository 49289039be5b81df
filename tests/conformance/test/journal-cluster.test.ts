// The journal on three nodes, with real processes, real disks and kill -9.

import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { parseOffset, parseShardId } from '@robustmq/storage-adapter';
import { AppendLoad } from '../src/append-load.js';
import { connectJournal, JOURNAL_NODES, JournalCluster } from '../src/journal-cluster.js';
import { pause } from '../src/workload.js';

/**
 * Time for a resumed node to process the requests that it received while paused. No event signals that it has finished.
 */
const AWAKE_MS = 2_000;

const opened: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const each of opened.splice(0).reverse()) await each.close();
});

async function loaded() {
  const cluster = await JournalCluster.start(await mkdtemp(join(tmpdir(), 'robustmq-journal-')));
  opened.push(cluster);
  const client = await connectJournal(cluster);
  opened.push(client);
  const { storage } = client;
  expect(storage.capabilities.durability).toBe('replicated-fsync');
  const names = Array.from({ length: 9 }, (_, n) => `orders/${n}`);
  const shards = await Promise.all(names.map((name) => storage.createShard(name, { cleanup: 'keep' })));
  const load = new AppendLoad(storage, shards);
  opened.push({ close: () => load.stop() }); // otherwise it would run forever after a failure
  const judge = async () => {
    await load.stop();
    expect(await load.judge()).toEqual([]);
    expect(load.refused).toEqual([]);
  };
  return { cluster, client, load, judge };
}

describe('three journal nodes', () => {
  it('survive the loss of each node in turn: no acknowledged record is lost, moved or duplicated', async () => {
    const { cluster, client, load, judge } = await loaded();
    await load.progress(50);
    const { kvs } = await client.meta.range({ prefix: 'journal/shards/' });
    const writers = new Set(kvs.map(({ value }) => JSON.parse(value.toString()).writer.node));
    expect(writers.size).toBeGreaterThan(1); // so that a kill affects only some shards

    for (const node of JOURNAL_NODES) {
      await cluster.kill(node);
      await load.progress(40);
      await cluster.start(node);
      await load.progress(40);
    }
    await judge();
  }, 180_000);

  it('do not apply a superseded offset commit after hanging and resuming', async () => {
    const { cluster, client, judge } = await loaded();
    const shard = parseShardId('orders/0');
    const groups = Array.from({ length: 30 }, (_, n) => `group ${n}`);
    const commit = (offset: number) =>
      Promise.all(groups.map((group) => client.storage.commitOffsets(group, [{ shard, offset: parseOffset(offset) }])));
    for (const node of JOURNAL_NODES) {
      await commit(node);
      cluster.signal(node, 'SIGSTOP');
      await commit(57); // calls to this node eventually fail over
      await commit(433);
      cluster.signal(node, 'SIGCONT');
      await pause(AWAKE_MS);
      const kept = await Promise.all(groups.map((group) => client.storage.committedOffsets(group)));
      expect(kept).toEqual(groups.map(() => [{ shard, offset: 433 }]));
    }
    await judge();
  }, 180_000);

  it('replace a hung node, and ignore its writes when it resumes', async () => {
    const { cluster, load, judge } = await loaded();
    await load.progress(50);
    for (const node of JOURNAL_NODES) {
      cluster.signal(node, 'SIGSTOP');
      await load.progress(50);
      cluster.signal(node, 'SIGCONT');
      await load.progress(20);
    }
    await judge();
  }, 180_000);

  it('wait while two nodes are down, and continue when one returns', async () => {
    const { cluster, load, judge } = await loaded();
    await load.progress(50);
    await Promise.all([cluster.kill(2), cluster.kill(3)]);
    const goesOn = load.progress(20);
    await cluster.start(2);
    await goesOn;
    await cluster.start(3);
    await load.progress(20);
    await judge();
  }, 180_000);
});
