// Tests disks that return with less than they have acknowledged.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk, type SimDiskImage } from '@robustmq/wal/testing';
import { unavailableShards } from '../src/cluster/shard-availability.js';
import { declareNodesLost, lostRanges } from '../src/lost-nodes/declare-nodes-lost.js';
import type { JournalOptions } from '../src/model/options.js';
import { readReplicaLayout } from '../src/registry/replica-layout.js';
import { inspectJournal, repairJournal } from '../src/repair/repair-disk.js';
import { startJournal } from '../src/start-journal.js';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

/** Longer than a disk takes to report its position. */
const REPORTED_MS = 5_000;

const diskOf = ({ disks }: SimJournalNode) => disks[0]?.disk as SimDisk; // every node has one
const without = (image: SimDiskImage, part: string) => new Map([...image].filter(([path]) => !path.includes(part)));

class Cluster extends SimulatedNodes {
  readonly acknowledged: string[] = [];

  static async start(options: Partial<JournalOptions> = {}, count = 3): Promise<Cluster> {
    const cluster = new Cluster(options, count);
    await cluster.start(...cluster.nodes);
    await cluster.pass(1_000, () => lifeOf(cluster.nodes[0]).storage.createShard('s', { cleanup: 'keep' }));
    await cluster.append('first');
    return cluster;
  }

  get writer(): SimJournalNode | undefined {
    return this.nodes.find(({ running }) => running?.engine.shards.size === 1);
  }

  async start(...nodes: SimJournalNode[]): Promise<void> {
    await this.pass(8_000, () => {
      for (const node of nodes) node.start();
    });
  }

  async append(...payloads: string[]): Promise<void> {
    for (const payload of payloads) {
      expect(await this.pass(50, () => this.writer?.running?.storage.append('s', [{ payload }]))).toBeDefined();
      this.acknowledged.push(payload);
    }
  }

  async read(): Promise<string[]> {
    const payloads: string[] = [];
    for (let from = 0; ; ) {
      const page = await this.pass(500, () => this.writer?.running?.storage.read('s', { from }));
      if (!page || page.next === from) return payloads;
      payloads.push(...page.records.map(({ payload }) => payload.toString()));
      from = page.next;
    }
  }

  async idle(forMs: number): Promise<void> {
    await this.pass(forMs, () => {});
  }

  async survivesLossOf({ id }: SimJournalNode): Promise<boolean> {
    const layout = await readReplicaLayout(this.meta);
    return unavailableShards(layout, { nodes: [id], kind: 'failure' }).unreadable.length === 0;
  }

  /** Nodes 1 and 2 acknowledge records and lose power. Node 2 loses data, and starts with node 3, which was stopped. */
  async loseQuorumCopy(damage: (now: SimDiskImage, copy: SimDiskImage) => SimDiskImage, idleMs: number) {
    const [intact, victim, stopped] = this.nodes;
    stopped.crash('process');
    await this.append('before the copy');
    await this.idle(REPORTED_MS);
    await this.append('in the copy');
    await this.idle(1_000);
    const copy = diskOf(victim).image();
    await this.append('a', 'b', 'c');
    await this.idle(idleMs);
    for (const node of [intact, victim]) node.crash('power');
    diskOf(victim).restore(damage(diskOf(victim).image(), copy));
    await this.start(victim, stopped);
  }
}

describe('a takeover with a disk that has lost data', () => {
  it.each([
    ['its WAL is missing', (now: SimDiskImage) => without(now, '/wal/'), 0],
    ['it is an earlier copy', (_now: SimDiskImage, copy: SimDiskImage) => copy, REPORTED_MS],
  ])('waits for the intact disk if %s, also after another restart', async (_, damage, idleMs) => {
    const cluster = await Cluster.start();
    const [intact, victim] = cluster.nodes;
    await cluster.loseQuorumCopy(damage, idleMs);
    victim.crash('power');
    await cluster.start(victim);
    expect(cluster.writer).toBeUndefined();
    const awaited = cluster.nodes.flatMap(({ running }) => running?.engine.replication.queue.awaitedDisks ?? []);
    expect(awaited).toContainEqual({ node: 1, directory: '/disk-0' });

    await cluster.start(intact);
    expect(await cluster.read()).toEqual(cluster.acknowledged);
    expect(await lostRanges(cluster.meta)).toEqual([]);
    expect(await cluster.survivesLossOf(intact)).toBe(true);
  });

  it('keeps what is left, records the loss and skips the offsets once the intact node is declared lost', async () => {
    const cluster = await Cluster.start();
    await cluster.loseQuorumCopy((_now, copy) => copy, REPORTED_MS);
    await declareNodesLost(cluster.meta, { nodes: [1], survivor: 2, nowMs: 0 });
    await cluster.idle(5_000);
    expect(await cluster.read()).toEqual(['first', 'before the copy', 'in the copy']);
    expect(await lostRanges(cluster.meta)).toMatchObject([{ shard: 's', from: 3, end: 'unknown', cause: 'rollback' }]);
    expect((await cluster.segments()).at(-1)?.base).toBeGreaterThan(2 ** 32);
  });

  it('keeps the records and reports a divergence if the loss was not detected', async () => {
    const cluster = await Cluster.start();
    const [intact] = cluster.nodes;
    await cluster.loseQuorumCopy((_now, copy) => copy, 0);
    await cluster.append('other');
    await cluster.start(intact);
    const [lost] = await lostRanges(cluster.meta);
    expect(lost).toMatchObject({ shard: 's', from: 3, cause: 'divergence', node: 1 });
    await cluster.pass(1_000, () => lifeOf(intact).engine.replication.removal.sweep());
    intact.crash('power');
    await cluster.start(intact);
    expect(
      diskOf(intact)
        .contentOf(lost?.file ?? '')
        ?.toString('latin1'),
    ).toMatch(/in the copy.*a.*b.*c$/s);
    expect(await cluster.read()).toEqual(['first', 'before the copy', 'in the copy', 'other']);
  });

  it('reports the divergence on a node that was only cut off', async () => {
    const cluster = await Cluster.start();
    const [intact, victim, stopped] = cluster.nodes;
    stopped.crash('process');
    await cluster.idle(REPORTED_MS);
    await cluster.append('in the copy');
    await cluster.idle(1_000);
    const copy = diskOf(victim).image();
    await cluster.append('a');
    cluster.network.cut((from, to) => from === intact.id || to === intact.id);
    cluster.setReachability(intact, 'unreachable');
    victim.crash('power');
    diskOf(victim).restore(copy);
    await cluster.start(victim, stopped);
    cluster.network.heal();
    cluster.setReachability(intact, 'reachable');
    await cluster.idle(30_000);
    const [lost] = await lostRanges(cluster.meta);
    expect(lost).toMatchObject({ from: 2, cause: 'divergence', node: 1 });
    expect(
      diskOf(intact)
        .contentOf(lost?.file ?? '')
        ?.toString('latin1'),
    ).toMatch(/in the copy.*a$/s);
  });
});

describe('of two nodes, the one that has lost data', () => {
  const shortened = (now: SimDiskImage) =>
    new Map([...now].map(([path, bytes]) => [path, path.endsWith('.log') ? bytes.subarray(0, -1) : bytes]));

  it.each([
    ['is an earlier copy', (_now: SimDiskImage, copy: SimDiskImage) => copy],
    ['lacks its WAL', (now: SimDiskImage) => without(now, '/wal/')],
    ['has short segment files', shortened],
  ])('does not count while it %s, and is refilled in an idle shard', async (_, damage) => {
    const cluster = await Cluster.start({ segmentBytes: 1_000 }, 2);
    const [writer, victim] = cluster.nodes;
    const copy = diskOf(victim).image();
    await cluster.append(...Array.from({ length: 25 }, (_, i) => `record ${i}`));
    await cluster.pass(REPORTED_MS, () => lifeOf(victim).engine.disks.all[0]?.flusher.checkpoint());
    victim.crash('power');
    diskOf(victim).restore(damage(diskOf(victim).image(), copy));
    cluster.network.cut(() => true);
    await cluster.pass(1_000, () => victim.start());
    expect(await cluster.survivesLossOf(writer)).toBe(false);

    cluster.network.heal();
    await cluster.idle(30_000);
    expect(await cluster.survivesLossOf(writer)).toBe(true);
    for (const record of (await cluster.segments()).slice(0, -1)) {
      const verified = () => lifeOf(victim).engine.disks.all[0]?.copier.verify({ shardUid: 1, record });
      expect(await cluster.pass(100, verified)).toEqual({ kind: 'done' });
    }
    expect(await lostRanges(cluster.meta)).toEqual([]);
  });

  it('does not block the takeover after a power cut if its open segment is corrupt', async () => {
    const cluster = await Cluster.start({}, 2);
    const [writer, victim] = cluster.nodes;
    await cluster.pass(100, () => lifeOf(victim).engine.disks.all[0]?.flusher.checkpoint());
    for (const node of cluster.nodes) node.crash('power');
    diskOf(victim).restore(shortened(diskOf(victim).image()));
    await cluster.start(writer, victim);
    expect(await cluster.read()).toEqual(['first']);
  });
});

it('records the loss of an unreplicated shard on a reverted cluster node, and skips its offsets', async () => {
  const cluster = await Cluster.start({ replicationFactor: 1 });
  const [node] = cluster.nodes;
  const copy = diskOf(node).image();
  await cluster.append('lost');
  await cluster.idle(REPORTED_MS);
  node.crash('power');
  diskOf(node).restore(copy);
  await cluster.start(node);
  await cluster.append('next');
  expect(await cluster.read()).toEqual(['first', 'next']);
  expect(await lostRanges(cluster.meta)).toMatchObject([{ from: 1, cause: 'rollback' }]);
  expect((await cluster.segments()).at(-1)?.base).toBeGreaterThan(2 ** 32);
});

it('syncs a disk once for an append', async () => {
  const cluster = await Cluster.start({ spareReplicaDelayMs: 0 });
  let syncs = 0;
  for (const disk of cluster.nodes.map(diskOf)) {
    const { before } = disk;
    disk.before = (operation) => {
      if (operation.kind === 'datasync') syncs++;
      return before?.(operation);
    };
  }
  await cluster.append(...Array.from({ length: 100 }, String));
  expect(syncs).toBe(300);
});

it('does not start a standalone journal without its WAL, and repairs it with what its files have', async () => {
  const [disk, meta] = [new SimDisk(createPrng('standalone')), createMemoryMeta()];
  const options = { clusterName: 'test', nodeId: 1, directory: '/journal', diskReserveBytes: 0 };
  const journal = await startJournal(options, { disk, meta });
  await journal.storage.createShard('s', { cleanup: 'keep' });
  await journal.storage.append('s', [{ payload: 'flushed' }]);
  await journal.close();
  disk.restore(without(disk.image(), '/wal/'));
  await expect(startJournal(options, { disk, meta })).rejects.toMatchObject({ code: 'CORRUPT' });

  const repair = { clusterName: 'test', nodeId: 1, directories: ['/journal'], stamp: 'now' };
  expect(await inspectJournal(repair, { disk, meta })).toMatchObject([{ lost: [{ from: 1, count: 'most' }] }]);
  await repairJournal(repair, { disk, meta });
  await using repaired = await startJournal(options, { disk, meta });
  expect((await repaired.storage.read('s', { from: 0 })).records.map(({ payload }) => `${payload}`)).toEqual([
    'flushed',
  ]);
});

it('flushes the metadata before it deletes a segment file', async () => {
  const [disk, meta] = [new SimDisk(createPrng('flush')), createMemoryMeta()];
  const files = async () => (await disk.list('/journal/segments')).filter((name) => name.endsWith('.log'));
  const seen: string[][] = [];
  const flushMetadata = async () => void seen.push(await files());
  const options = { directory: '/journal', diskReserveBytes: 0 };
  await using journal = await startJournal(options, { disk, meta, flushMetadata });
  await journal.storage.createShard('s', { cleanup: 'keep' });
  await journal.storage.append('s', [{ payload: 'a' }]);
  await journal.checkpoint();
  const before = await files();
  await journal.storage.deleteShard('s');
  expect([before.length, seen, await files()]).toEqual([1, [before], []]);
});
