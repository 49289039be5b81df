import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { JOURNAL_KEYS, readReplicationPolicy } from '@robustmq/journal-engine/client';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { ManualClock } from '@robustmq/stdx/clock';
import { keyOf } from '../node-table/node-keys.js';
import { readNodeRows } from '../node-table/node-table.js';
import { DefaultFactor } from './default-factor.js';

const incarnation = 'a';
const clock = new ManualClock();
let meta: ReturnType<typeof createMemoryMeta>;
let warnings: unknown[];
let follower: DefaultFactor;

const put = (key: string, value: object) => meta.put(key, Buffer.from(JSON.stringify(value)));
const register = (nodeId: number, more: object = { isFactorSet: false }) =>
  put(keyOf('registration', nodeId), {
    ...{ nodeId, incarnation: JSON.stringify(more), roles: [], addresses: {}, version: '', startedAt: '' },
    ...more,
  });
const report = (node: number, freeBytes: number) =>
  put(JOURNAL_KEYS.liveNode(node), { incarnation, freeBytes, leads: 0 });

async function addJournals(...nodes: number[]): Promise<void> {
  for (const node of nodes) {
    await put(JOURNAL_KEYS.node(node), { incarnation, configuredFactor: 1 });
    await Promise.all([register(node), report(node, 1e9)]);
  }
}

/** Node 1 has its closed segment of 1,000 bytes, and its open one. */
async function addShard(uid: number, replication?: number): Promise<void> {
  const shard = { name: `s${uid}`, uid, epoch: 2, logStart: 0, config: { cleanup: 'keep' } };
  await put(JOURNAL_KEYS.shard(shard.name), {
    ...shard,
    ...(replication && { replication, writer: { node: 1, token: 't' } }),
  });
  const segment = { generation: 0, replicas: [{ node: 1, incarnation }] };
  await put(JOURNAL_KEYS.segment(uid, 1), {
    ...segment,
    epoch: 1,
    base: 0,
    state: 'closed',
    end: 1,
    bytes: 1000,
    digest: 1,
  });
  await put(JOURNAL_KEYS.segment(uid, 2), { ...segment, epoch: 2, base: 1, state: 'open' });
}

async function factor(): Promise<number | undefined> {
  await clock.advanceAndSettle(60_000);
  await follower.update(await readNodeRows(meta));
  return (await readReplicationPolicy(meta)).replicationFactor;
}

beforeEach(async () => {
  meta = createMemoryMeta({ clock });
  warnings = [];
  const log = { info: () => {}, warn: (text: unknown) => void warnings.push(text) };
  follower = new DefaultFactor({ segmentBytes: 100, diskReserveBytes: 10 }, { meta, clock, log });
  await addJournals(1);
});
afterEach(() => meta.close());

it('follows the journal nodes up to three, and never falls', async () => {
  await addShard(1);
  await register(9);
  const factors = [await factor()];
  for (const node of [2, 3, 4]) factors.push(await addJournals(node).then(factor));
  for (const node of [3, 4])
    for (const key of [JOURNAL_KEYS.node(node), keyOf('registration', node)]) await meta.delete({ key });
  expect([...factors, await factor()]).toEqual([undefined, 2, 3, 3, 3]);
});

it('leaves two nodes of a new cluster of three their factor', async () => {
  await addJournals(2);
  expect(await factor()).toBeUndefined();
  await addShard(1, 3);
  await addShard(2);
  expect(await factor()).toBeUndefined();
  await addJournals(3);
  expect(await factor()).toBe(3);
});

it('leaves the policy unset if all shards have the factor', async () => {
  await addJournals(2, 3);
  await addShard(1, 3);
  expect(await factor()).toBeUndefined();
});

it.each([
  ['the setting on one node', () => register(2, { isFactorSet: true }), undefined],
  ['a factor of 1 by command', () => put(JOURNAL_KEYS.policy, { replicationFactor: 1 }), 1],
  [
    'a factor that 0.14.0 has lowered to 1',
    () => put(JOURNAL_KEYS.policy, { replicationFactor: 1, factorSource: 'nodes' }),
    1,
  ],
  ['a factor of 2 by command', () => put(JOURNAL_KEYS.policy, { replicationFactor: 2 }), 2],
  ['a command that confirmed the factor', () => put(JOURNAL_KEYS.policy, { factorSource: 'operator' }), undefined],
])('respects %s', async (_, choose, expected) => {
  await addJournals(2, 3);
  await addShard(1);
  await choose();
  expect(await factor()).toBe(expected);
});

it.each([
  ['a journal node is stopped', () => meta.delete({ key: keyOf('registration', 3) })],
  ['a journal node runs without peers', () => meta.delete({ key: JOURNAL_KEYS.liveNode(3) })],
])('waits while %s', async (_, hinder) => {
  await addJournals(2, 3);
  await addShard(1);
  await hinder();
  expect(await factor()).toBeUndefined();
  await Promise.all([addJournals(3), register(9)]);
  expect(await factor()).toBe(3);
});

it('waits until each node has room for the closed segments, the open ones and its reserve, and warns once', async () => {
  await addJournals(2, 3);
  await addShard(1);
  await Promise.all([report(1, 11), report(3, 1110)]);
  expect([await factor(), await factor()]).toEqual([undefined, undefined]);
  expect(warnings).toEqual([expect.stringContaining('node 3 may need')]);
  await report(3, 1111);
  expect(await factor()).toBe(3);
});
