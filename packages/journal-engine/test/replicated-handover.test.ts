// Tests idle journal nodes that stop or are replaced. The peers must have all data before the next node stops.

import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { excludeJournalNode, forgetJournalNode, listJournalNodes } from '../src/client/index.js';
import { decodeSegment, decodeShard, JOURNAL_KEYS } from '../src/model/meta-records.js';
import { RealNodes, until } from './real-nodes.js';
import { Records } from './records.js';
import { remoteOf } from './rpc-server.js';

const QUICK = { auditIntervalMs: 200, livenessMs: 1_000, repairGraceMs: 0, diskReserveBytes: 0 };

let nodes: RealNodes;
afterEach(() => nodes.close());

/** Returns the nodes that have the open segment of each shard. */
async function openOn(): Promise<readonly (readonly number[])[]> {
  const { kvs } = await nodes.meta.range({ prefix: JOURNAL_KEYS.segments });
  const open = kvs.map(({ key, value }) => decodeSegment(key, value)).filter(({ state }) => state === 'open');
  return open.map(({ replicas }) => replicas.map(({ node }) => node).sort());
}

async function writers(): Promise<readonly (number | undefined)[]> {
  const { kvs } = await nodes.meta.range({ prefix: JOURNAL_KEYS.shards });
  return kvs.map(({ key, value }) => decodeShard(key, value).writer?.node);
}

it('a node that hands over still responds, but is no longer needed', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shards = await Promise.all(
    ['a', 'b', 'c'].map((name) => nodes.journalOf(1).storage.createShard(name, { cleanup: 'keep' })),
  );
  const records = shards.map((shard) => new Records(shard));
  for (const each of records) await each.append(nodes, 3);
  expect(await writers()).toEqual([1, 1, 1]);
  await nodes.journalOf(1).handOver();
  expect(await writers()).not.toContain(1);
  expect(nodes.journalOf(1).storage.state).toBe('open');
  await nodes.stop(1);
  for (const each of records) await each.append(nodes, 1);
  for (const each of records) expect(await each.refused(nodes)).toEqual(new Map());
});

it('with twoNodePolicy continue, the remaining node of two continues alone, and replicates again when the other returns', async () => {
  nodes = await RealNodes.start([1, 2], { ...QUICK, replicationFactor: 3, twoNodePolicy: 'continue' });
  const shards = await Promise.all(
    [1, 2].map((node) => nodes.journalOf(node).storage.createShard(`s${node}`, { cleanup: 'keep' })),
  );
  const records = shards.map((shard) => new Records(shard));
  for (const each of records) await each.append(nodes, 3);
  await nodes.stop(2);
  expect(await openOn()).toEqual([[1], [1]]);
  for (const each of records) await each.append(nodes, 3);
  await nodes.start(2);
  await until(async () => (await openOn()).every((on) => on.join() === '1,2'));
  await until(async () => (await nodes.copies()).every(({ record }) => record.replicas.length === 2));
  await nodes.stop(1);
  for (const each of records) await each.append(nodes, 3);
  for (const each of records) expect(await each.refused(nodes)).toEqual(new Map());
});

it('three nodes shrink to one, one removal at a time', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shards = await Promise.all(
    [1, 2].map((node) => nodes.journalOf(node).storage.createShard(`s${node}`, { cleanup: 'keep' })),
  );
  const records = shards.map((shard) => new Records(shard));
  for (const each of records) await each.append(nodes, 3);
  await nodes.stop(3);
  expect(await excludeJournalNode(nodes.meta, 2)).toBe('is live');
  await excludeJournalNode(nodes.meta, 3);
  await until(async () => (await openOn()).every((on) => on.join() === '1,2'));
  await nodes.crash(2);
  await until(async () => (await excludeJournalNode(nodes.meta, 2)) === 'left out');
  for (const each of records) await each.append(nodes, 3);
  for (const each of records) expect(await each.refused(nodes)).toEqual(new Map());
  expect(await openOn()).toEqual([[1], [1]]);
});

it.each([
  ['one right after the other', [[3], [2]]],
  ['at the same time', [[2, 3]]],
])('three nodes shrink to one, with two removed %s', async (_when, steps) => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shards = await Promise.all(
    [1, 2, 3].map((node) => nodes.journalOf(node).storage.createShard(`s${node}`, { cleanup: 'keep' })),
  );
  const records = shards.map((shard) => new Records(shard));
  for (const each of records) await each.append(nodes, 3);
  const removed: number[] = [];
  for (const leaving of steps) {
    removed.push(...leaving);
    await Promise.all(leaving.map((node) => nodes.journalOf(node).handOver(() => removed)));
    await Promise.all(leaving.map((node) => nodes.stop(node)));
  }
  for (const each of records) await each.append(nodes, 3);
  for (const each of records) expect(await each.refused(nodes)).toEqual(new Map());
  expect(await openOn()).toEqual([[1], [1], [1]]);
});

it('an idle shard moves from a lost node to a new one, so that another node may fail', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shard = await nodes.journalOf(1).storage.createShard('idle', { cleanup: 'keep' });
  const records = new Records(shard);
  await records.append(nodes, 3);
  await nodes.wipe(3);
  await nodes.start(4);
  await until(async () => (await openOn()).every((on) => on.join() === '1,2,4'));
  await until(async () => (await nodes.copies()).every(({ node }) => node !== 3));
  expect((await listJournalNodes(nodes.meta)).find(({ node }) => node === 3)).toMatchObject({ standing: 'gone' });
  expect(await forgetJournalNode(nodes.meta, 4)).toBe('is live');
  expect(await forgetJournalNode(nodes.meta, 3)).toBe('forgotten');
  expect(await forgetJournalNode(nodes.meta, 3)).toBe('unknown');
  await nodes.stop(2);
  await records.append(nodes, 1);
  expect(await records.refused(nodes)).toEqual(new Map());
});

it('a dead node is in no new segment, and writes again once it returns', async () => {
  nodes = await RealNodes.start([1, 2, 3], { ...QUICK, rebalanceDelayMs: 500 });
  await nodes.stop(3);
  const names = Array.from({ length: 6 }, (_, i) => `s${i}`);
  for (const name of names) await nodes.journalOf(1).storage.createShard(name, { cleanup: 'keep' });
  for (const on of await openOn()) expect(on).toEqual([1, 2]);
  await nodes.start(3);
  await until(async () => (await openOn()).every((on) => on.length === 3));
  await until(async () => new Set(await writers()).size === 3);
});

it('a follower that never appends is still notified of the log end after the shard moves', async () => {
  nodes = await RealNodes.start([1, 2, 3], QUICK);
  const shard = await nodes.journalOf(1).storage.createShard('moves', { cleanup: 'keep' });
  const records = new Records(shard);
  await records.append(nodes, 1);
  const remote = await remoteOf(() => nodes.addresses, { clock: systemClock, meta: nodes.meta });
  try {
    let heard = 0;
    remote.onEnd(shard, (end) => {
      heard = end;
    });
    await until(async () => heard === 1);
    const found = await nodes.meta.get(JOURNAL_KEYS.shard('moves'));
    const token = found && decodeShard(found.key, found.value).writer?.token;
    await nodes.meta.put(JOURNAL_KEYS.takeOvers(2) + shard, Buffer.from(token ?? ''));
    await until(async () => (await writers())[0] === 2);
    await records.append(nodes, 1);
    await until(async () => heard === 2);
  } finally {
    await remote.close();
  }
});
