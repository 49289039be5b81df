// eraseRecords() on several nodes.

import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import type { SimJournalNode } from '../src/testing/simulation/sim-journal-node.js';
import { RealNodes } from './real-nodes.js';
import { remoteOf } from './rpc-server.js';
import { texts } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const MINUTE_MS = 60_000;
const standIn = Buffer.from('gone');

const filesWithSecret = ({ disks }: SimJournalNode) =>
  disks.flatMap(({ disk }) => [...disk.image()].filter(([, bytes]) => bytes.includes('SECRET')).map(([path]) => path));

async function started(count = 3) {
  const cluster = new SimulatedNodes({}, count);
  await cluster.pass(10_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage } = lifeOf(cluster.nodes[0]);
  await cluster.pass(1_000, () => storage.createShard('s'));
  const erase = (bounds: number[], to: number) =>
    cluster.pass(10_000, () => storage.eraseRecords('s', { bounds, from: 0, to, standIn }).then(() => 'done'));
  return { cluster, storage, erase, secrets: () => cluster.nodes.flatMap(filesWithSecret) };
}

it('names a node that is down, which erases its files once it returns', async () => {
  const { cluster, storage, erase, secrets } = await started();
  const [writer, other, absent] = cluster.nodes;
  await cluster.pass(1_000, () => storage.append('s', texts('a', 'SECRET', 'c')));
  await cluster.pass(6_000, () => absent.crash('process'));
  expect(await cluster.pass(100, () => storage.checkErasure(['s']))).toMatchObject({
    refusals: [],
    delayedNodes: [{ node: 3, reason: 'down' }],
  });
  expect(await erase([1, 2], 3)).toBe('done');
  await cluster.pass(6 * MINUTE_MS, () => {});
  expect([writer, other].flatMap(filesWithSecret)).toEqual([]);
  expect(filesWithSecret(absent)).not.toEqual([]);
  await cluster.pass(6 * MINUTE_MS, () => absent.start());
  expect(secrets()).toEqual([]);

  await cluster.pass(10_000, () => writer.crash('power'));
  const reads = [other, absent].map((node) => () => lifeOf(node).storage.read('s'));
  const page = await cluster.pass(1_000, () => Promise.any(reads.map((read) => read())));
  expect(page?.records.map(({ payload }) => String(payload))).toEqual(['a', 'gone', 'c']);
});

it('refuses without a quorum', async () => {
  const { cluster, storage } = await started();
  await cluster.pass(6_000, () => {
    for (const node of cluster.nodes.slice(1)) node.crash('process');
  });
  const check = await cluster.pass(100, () => storage.checkErasure(['s']));
  expect(check?.refusals).toEqual([{ kind: 'no-quorum', shard: 's' }]);
});

it('erases the copy of a record that a roll has left beyond the end of the previous segment', async () => {
  const { cluster, storage, erase, secrets } = await started();
  await cluster.pass(1_000, () => storage.append('s', texts('a')));
  cluster.network.cut((from, to) => from === 1 || to === 1);
  await cluster.pass(6_500, () => void storage.append('s', texts('SECRET')));
  await cluster.pass(15_000, () => cluster.network.heal());
  const copies = filesWithSecret(cluster.nodes[0]).filter((path) => path.endsWith('.log'));
  expect(copies.length).toBeGreaterThan(1);
  expect((await cluster.segments())[0]).toMatchObject({ state: 'closed', end: 1 });
  expect(await erase([1, 2], 2)).toBe('done');
  await cluster.pass(16 * MINUTE_MS, () => {});
  expect(secrets()).toEqual([]);
});

it('erases the WAL of a follower that had not written the segment file yet', async () => {
  const { cluster, storage, erase, secrets } = await started(5);
  await cluster.pass(200, () => storage.append('s', texts('SECRET')));
  const [, follower] = (await cluster.segments())[0]?.replicas ?? [];
  // The rewritten segment goes to other nodes.
  await cluster.pass(1_000, () => cluster.registryOf({ id: follower?.node } as SimJournalNode).setMode('drains'));
  expect(await erase([0, 1], 1)).toBe('done');
  await cluster.pass(6 * MINUTE_MS, () => {});
  expect(secrets()).toEqual([]);
});

it('a client erases through a failover, and names the missing node', async () => {
  const nodes = await RealNodes.start([1, 2, 3], { livenessMs: 1_000, diskReserveBytes: 0 });
  try {
    await using storage = await remoteOf(() => nodes.addresses, { clock: systemClock, meta: nodes.meta });
    await storage.append(await storage.createShard('s'), texts('a', 'SECRET', 'c'));
    expect(await storage.checkErasure(['s'])).toEqual({
      refusals: [],
      shards: [{ shard: 's', bytes: expect.any(Number), fileEnds: expect.any(Array) }],
      delayedNodes: [],
    });
    const node = (await storage.writerOf('s')) ?? 0;
    await nodes.crash(node);
    await storage.eraseRecords('s', { bounds: [1, 2], from: 0, to: 3, standIn });
    expect((await storage.read('s')).records.map(({ payload }) => String(payload))).toEqual(['a', 'gone', 'c']);
    expect(await storage.checkErasure(['s'])).toMatchObject({ refusals: [], delayedNodes: [{ node, reason: 'down' }] });
  } finally {
    await nodes.close();
  }
}, 60_000);
