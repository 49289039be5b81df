// Tests a live node whose disk accepts no records. Peers take over its shards, and no append fails permanently.

import { expect, it } from '@jest/globals';
import { parseOffset, parseShardId, type StorageError } from '@robustmq/storage-adapter';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');
const RESERVE_BYTES = 1_000_000;

class Cluster extends SimulatedNodes {
  readonly acknowledged: string[] = [];
  #sequence = 0;

  static async start(cleanup: 'keep' | 'delete' | 'compact' = 'keep'): Promise<Cluster> {
    const cluster = new Cluster({ diskReserveBytes: RESERVE_BYTES, diskCheckIntervalMs: 100 });
    await cluster.pass(1_000, () => {
      for (const node of cluster.nodes) node.start();
    });
    await cluster.pass(1_000, () => lifeOf(cluster.nodes[0]).storage.createShard(SHARD, { cleanup }));
    return cluster;
  }

  /** Appends like a journal client, which tries each node in turn. Returns the error codes. */
  async publish(forMs: number): Promise<ReadonlySet<string>> {
    const codes = new Set<string>();
    const untilMs = this.world.nowMs + forMs;
    while (this.world.nowMs < untilMs)
      for (const node of this.nodes) {
        const refusal = await this.#append(node);
        if (refusal) codes.add(refusal);
      }
    return codes;
  }

  async #append(node: SimJournalNode): Promise<string | undefined> {
    const payload = Buffer.from(`${this.#sequence}`);
    const producer = { id: 'test', epoch: 1, sequence: this.#sequence };
    const append = () => lifeOf(node).storage.append(SHARD, [{ payload }], { producer });
    const outcome = await this.pass(50, () =>
      append().then(
        () => 'kept' as const,
        ({ code }: StorageError) => code,
      ),
    );
    if (outcome !== 'kept') return outcome;
    this.acknowledged.push(payload.toString());
    this.#sequence++;
    return undefined;
  }

  async read(): Promise<readonly string[]> {
    for (const node of this.nodes) {
      const options = { from: parseOffset(0), maxRecords: 100_000, maxBytes: 1e9 };
      const page = await this.pass(1_000, () =>
        lifeOf(node)
          .storage.read(SHARD, options)
          .catch(() => undefined),
      );
      if (page) return page.records.map(({ payload }) => payload.toString());
    }
    return [];
  }
}

const fill = ({ disks }: SimJournalNode) => {
  for (const { disk } of disks) disk.capacityBytes = disk.usedBytes + RESERVE_BYTES / 2;
};
/** Makes the disk fail as if a write of another shard had hit the error. */
const fail = (node: SimJournalNode) => {
  for (const { state } of lifeOf(node).engine.disks.all) state.fail(new Error('a test said so'));
};

it.each([
  { what: 'becomes full', happens: fill },
  { what: 'fails', happens: fail },
  { what: 'hangs', happens: (node: SimJournalNode) => node.stallDisk(60_000) },
])(
  'another node takes over the shard of a node whose disk $what, and appends are only delayed meanwhile',
  async (fault) => {
    const cluster = await Cluster.start();
    const [first] = cluster.nodes;
    expect(await cluster.publish(1_000)).toEqual(new Set(['NOT_LEADER']));
    fault.happens(first);
    const codes = await cluster.publish(15_000);
    expect([...codes].filter((code) => !['NOT_LEADER', 'UNAVAILABLE', 'UNKNOWN_OUTCOME'].includes(code))).toEqual([]);
    expect(lifeOf(first).engine.shards.find(SHARD)).toBeUndefined();
    expect(cluster.acknowledged.length).toBeGreaterThan(50);
    expect(await cluster.read()).toEqual(cluster.acknowledged);
  },
);

it('an append is rejected while the other nodes have no space, and accepted once they do', async () => {
  const cluster = await Cluster.start();
  await cluster.publish(1_000);
  for (const node of cluster.nodes) fill(node);
  await cluster.publish(5_000);
  expect(await cluster.publish(1_000)).toEqual(new Set(['DISK_FULL', 'NOT_LEADER']));
  for (const { disks } of cluster.nodes) for (const { disk } of disks) disk.capacityBytes = Number.POSITIVE_INFINITY;
  await cluster.publish(3_000);
  expect(await cluster.publish(1_000)).toEqual(new Set(['NOT_LEADER']));
  expect(await cluster.read()).toEqual(cluster.acknowledged);
});

it.each([
  { full: [1, 2, 3], isRejecting: true },
  { full: [2, 3], isRejecting: true },
  { full: [3], isRejecting: false },
])(
  'a shard has no free space while it rejects appends, and can still be compacted: %j',
  async ({ full, isRejecting }) => {
    const cluster = await Cluster.start('delete');
    await cluster.publish(3_000);
    // The second step is above the reserve, but too little for appends to resume.
    for (const freeBytes of [0.5 * RESERVE_BYTES, 1.2 * RESERVE_BYTES])
      await cluster.pass(2_000, () => {
        for (const { disk } of cluster.nodes.flatMap(({ id, disks }) => (full.includes(id) ? disks : [])))
          disk.capacityBytes = disk.usedBytes + freeBytes;
      });
    const writer = cluster.nodes.find((node) => lifeOf(node).engine.shards.find(SHARD)) ?? cluster.nodes[0];
    const { storage } = lifeOf(writer);
    expect((await cluster.pass(100, () => storage.describeSpace(SHARD)))?.freeBytes === 0).toBe(isRejecting);

    const last = cluster.acknowledged.length - 1;
    await cluster.pass(3_000, () =>
      storage.reclaimRecords(SHARD, { bounds: [1, last], examinedTo: last, urgency: 'urgent' }),
    );
    expect(await cluster.read()).toEqual(['0', `${last}`]);
    expect((await cluster.meta.range({ prefix: 'journal/tombstones/' })).kvs).toEqual([]);
  },
);

it.each([[[1, 2, 3]], [[2, 3]]])('deletions empty the full disks of nodes %j, and appends resume', async (full) => {
  const cluster = await Cluster.start('compact');
  const { storage } = lifeOf(cluster.nodes[0]);
  const outcomeOf = (...append: Parameters<typeof storage.append>) =>
    cluster.pass(1_000, () =>
      storage.append(...append).then(
        () => 'stored',
        ({ code }: StorageError) => code,
      ),
    );
  const keys = Array.from({ length: 10 }, (_, n) => `key ${n}`);
  const values = keys.map((key) => ({ key, payload: Buffer.alloc(RESERVE_BYTES / 10) }));
  const producer = { id: 'test', epoch: 1, sequence: 0 };
  expect(await outcomeOf(SHARD, values, { producer })).toBe('stored');
  await cluster.pass(11_000, () => {}); // until the records are in their segment files
  await cluster.pass(5_000, async () => {
    for (const node of cluster.nodes.filter(({ id }) => full.includes(id))) {
      for (const { flusher } of lifeOf(node).engine.disks.all) await flusher.shrinkWal();
      for (const { disk } of node.disks) disk.capacityBytes = disk.usedBytes + 0.9 * RESERVE_BYTES;
    }
  });

  const value = [{ key: 'new', payload: Buffer.from('a') }];
  expect(await outcomeOf(SHARD, value)).toBe('DISK_FULL');
  expect(await outcomeOf(SHARD, values, { producer })).toBe('stored'); // a retry
  expect(await outcomeOf(SHARD, value, { priority: 'reclaim' })).toBe('stored');
  const tombstones = keys.map((key) => ({ key, payload: Buffer.alloc(0) }));
  expect(await outcomeOf(SHARD, tombstones)).toBe('stored');
  await cluster.pass(15_000, () => {});
  expect(await outcomeOf(SHARD, value)).toBe('stored');
});
