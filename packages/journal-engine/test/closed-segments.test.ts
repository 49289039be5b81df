// Tests the memory that a node retains for closed segments. There may be thousands, each with 10,000 producers.

import { expect, it } from '@jest/globals';
import { parseShardId, type ShardStorage } from '@robustmq/storage-adapter';
import { Segment } from '../src/segment/segment.js';
import type { JournalInstance } from '../src/testing/simulation/sim-journal-node.js';
import { texts } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const RECORDS = 40;

/** Each append has its own producer, as wills do. */
const appendOf = (storage: ShardStorage, id: number) =>
  storage.append(SHARD, texts(`${id}`), { producer: { id: `producer ${id}`, epoch: 1, sequence: 0 } });

const keptOf = ({ index, producersAtEnd }: Segment) => ({ index, producersAtEnd });
const NOTHING = { index: undefined, producersAtEnd: undefined };

const checkpoint = ({ engine }: JournalInstance) =>
  Promise.all(engine.disks.all.map(({ flusher }) => flusher.checkpoint()));

it('no node retains the producers or index of closed segments, and producers are still recognized', async () => {
  const cluster = new SimulatedNodes({ segmentBytes: 700, followerCheckIntervalMs: 100 });
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const lives = cluster.nodes.map(lifeOf);
  const [first, second] = [lifeOf(cluster.nodes[0]), lifeOf(cluster.nodes[1])];
  await cluster.pass(5_000, () => first.storage.createShard(SHARD, { cleanup: 'keep' }));
  for (let id = 0; id < RECORDS; id++) await cluster.pass(200, () => appendOf(first.storage, id));
  await cluster.pass(5_000, () => Promise.all(lives.map(checkpoint)));
  for (const { engine } of lives) {
    const closed = engine.disks.all.flatMap(({ store }) => [...store.all()].filter(({ isClosed }) => isClosed));
    expect(closed.length).toBeGreaterThan(3);
    for (const { segment, producers } of closed) expect([producers.size, keptOf(segment)]).toEqual([0, NOTHING]);
  }
  await cluster.pass(5_000, () => second.engine.replication.queue.add(SHARD));
  for (const id of [0, RECORDS - 1])
    expect(await cluster.pass(1_000, () => appendOf(second.storage, id))).toEqual({ firstOffset: id, lastOffset: id });
});

it('closes its replica of a segment even if it missed the close notification', async () => {
  const cluster = new SimulatedNodes();
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const [writer, follower] = [lifeOf(cluster.nodes[0]), lifeOf(cluster.nodes[2])];
  await cluster.pass(5_000, () => writer.storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => appendOf(writer.storage, 0));
  cluster.network.cut((from, to) => from === 1 && to === 3);
  const { replicator } = writer.engine.replication;
  await cluster.pass(2_000, () => replicator.roll(writer.engine.shards.get(SHARD)));
  const isClosed = () => [...(follower.engine.disks.all[0]?.store.all() ?? [])][0]?.isClosed;
  expect([(await cluster.segments())[0]?.replicas.length, isClosed()]).toEqual([3, false]);
  cluster.network.heal();
  await cluster.pass(60_000, () => {}); // two checks
  expect(isClosed()).toBe(true);
});

it('does not close its replica while the writer awaits the response to the close', async () => {
  const cluster = new SimulatedNodes();
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const [first, ...others] = cluster.nodes;
  const writer = lifeOf(first);
  await cluster.pass(5_000, () => writer.storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => appendOf(writer.storage, 0));
  let appended: unknown;
  await cluster.pass(500, () => {
    void cluster.onOpened(() => cluster.setReachability(first, 'unreachable'));
    for (const node of others) node.stallDisk(1_000); // the next record is in flight when the segment closes
    appendOf(writer.storage, 1).then(
      (result) => {
        appended = result;
      },
      (error: unknown) => {
        appended = error;
      },
    );
    void writer.engine.replication.replicator.roll(writer.engine.shards.get(SHARD));
  });
  expect((await cluster.segments()).map(({ state }) => state)).toEqual(['closed', 'open']);
  await cluster.pass(1_000, () =>
    Promise.all(others.map((node) => lifeOf(node).engine.replication.maintainLocalReplicas())),
  );
  cluster.setReachability(first, 'reachable');
  await cluster.pass(5_000, () => {});
  expect(appended).toEqual({ firstOffset: 1, lastOffset: 1 });
});

it.each(['closed', 'cut'])(
  'retains neither producers nor index of a segment that was %s at the end of its last sidecar',
  (how) => {
    const segment = new Segment({ shardUid: 1, epoch: 1, generation: 0 }, 0);
    const batch = Buffer.alloc(100);
    segment.startIndex(1);
    segment.extend({ position: 0, baseOffset: 0, offsetSpan: 1, timestampMs: 1 }, batch);
    segment.noteSidecar(batch.length);
    if (how === 'cut') segment.extend({ position: 100, baseOffset: 1, offsetSpan: 1, timestampMs: 1 }, batch);
    segment.close({ bytes: batch.length, end: 1 });
    segment.seal(1, Buffer.alloc(4)); // its writer has the producers only now
    expect(keptOf(segment)).not.toEqual(NOTHING); // there is no file yet
    segment.noteWritten(batch.length);
    expect(keptOf(segment)).toEqual(NOTHING);
  },
);
