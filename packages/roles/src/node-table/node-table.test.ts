import { expect, it, jest } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { registerNode } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { ExpectedNodes, expectRestart, forgetNode, UNREACHABLE_NODES_MAX } from './expected-nodes.js';
import { NodeTable, readNodeRows } from './node-table.js';

const TTL_MS = 10_000;

function scene() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const removed: number[] = [];
  const warnings: unknown[] = [];
  const log = { warn: (fields: unknown) => void warnings.push(fields) };
  const nodesSeenFrom = (client: MetaClient = meta) => {
    const expected = new ExpectedNodes({ meta: client, clock, log, removed: () => removed });
    const table = new NodeTable({ meta: client, clock });
    const list = async () => {
      await expected.update((await table.refresh()).rows);
      return (await table.refresh()).unreachable;
    };
    return { expected, list };
  };
  /** Starts a node that serves until its connection is closed or it is stopped. */
  const run = async (nodeId: number) => {
    const connection = meta.connect();
    const nodes = nodesSeenFrom(connection);
    const roles = ['meta' as const, 'broker' as const];
    const registration = await registerNode(
      { node: { nodeId, dataDirectoryId: `${nodeId}`, roles, addresses: {}, version: '1' }, leaseTtlMs: TTL_MS },
      { meta: connection, clock, onReplaced: () => {}, beforeLeaving: () => nodes.expected.leave({ nodeId, roles }) },
    );
    await nodes.expected.expect(registration.record);
    return { nodes, kill: () => connection.close(), stop: () => registration.close() };
  };
  return { clock, meta, removed, warnings, nodesSeenFrom, run };
}

it('a dead node is unreachable for all peers from the time of its death until it serves again', async () => {
  const { clock, meta, nodesSeenFrom, run } = scene();
  const [first, second] = [nodesSeenFrom(), nodesSeenFrom()];
  const node = await run(3);
  expect(await first.list()).toEqual([]);
  await node.kill();
  await clock.advanceAndSettle(TTL_MS + 1_000);
  const since = new Date(clock.wallTime()).toISOString();
  expect(await first.list()).toMatchObject([{ node: 3, since }]);
  await clock.advanceAndSettle(3_600_000);
  expect(await second.list()).toMatchObject([{ node: 3, since }]);
  expect(await nodesSeenFrom().list()).toMatchObject([{ node: 3, since }]); // after a restart

  meta.setReachability('unreachable');
  expect(await first.list()).toMatchObject([{ node: 3, since }]);
  meta.setReachability('reachable');
  await clock.advanceAndSettle(5_000); // until then, a refresh does not wait
  await run(3);
  expect(await first.list()).toEqual([]);
});

it('peers that notice a dead node at the same moment all report it', async () => {
  const { clock, nodesSeenFrom, run } = scene();
  await (await run(3)).kill();
  await clock.advanceAndSettle(TTL_MS + 1_000);
  const lists = await Promise.all([nodesSeenFrom().list(), nodesSeenFrom().list()]);
  expect(lists).toMatchObject([[{ node: 3 }], [{ node: 3 }]]);
});

it('a node that returns from a partition is reachable, and can become unreachable again', async () => {
  const { clock, meta, nodesSeenFrom, run } = scene();
  const nodes = nodesSeenFrom();
  const node = await run(3);
  const { kvs } = await meta.range({ prefix: 'nodes/' });
  const record = kvs[0]?.value ?? Buffer.alloc(0);
  await meta.delete({ prefix: 'nodes/' });
  expect(await nodes.list()).toHaveLength(1);
  await meta.put('nodes/3', record); // it registers again, without any other update
  expect([await nodes.list(), await node.nodes.list()]).toEqual([[], []]);
  await node.kill();
  await clock.advanceAndSettle(60_000);
  await meta.delete({ prefix: 'nodes/' });
  expect(await nodes.list()).toEqual([
    { node: 3, since: new Date(clock.wallTime()).toISOString(), roles: ['meta', 'broker'] },
  ]);
});

it('a node that was stopped, removed from the metadata, or forgotten is not reported', async () => {
  const { clock, meta, removed, nodesSeenFrom, run } = scene();
  const nodes = nodesSeenFrom();
  const [stopped, ...killed] = [await run(2), await run(3), await run(4)];
  await stopped.stop();
  for (const node of killed) await node.kill();
  await clock.advanceAndSettle(TTL_MS + 1_000);
  expect((await nodes.list()).map(({ node }) => node)).toEqual([3, 4]);
  removed.push(3);
  expect((await nodes.list()).map(({ node }) => node)).toEqual([4]);
  removed.pop();
  expect((await nodes.list()).map(({ node }) => node)).toEqual([4]); // it is also gone for nodes that did not see this
  expect(await forgetNode(meta, 4)).toBe(true);
  expect(await nodes.list()).toEqual([]);
  expect(await forgetNode(meta, 4)).toBe(false);
});

it('the list is bounded: the node that has been unreachable the longest is evicted, with a log message', async () => {
  const { clock, nodesSeenFrom, warnings } = scene();
  const nodes = nodesSeenFrom();
  await nodes.expected.expect({ nodeId: 7, roles: ['broker'], addresses: {} });
  await nodes.list();
  await clock.advanceAndSettle(1_000);
  for (let node = 1_000; node < 1_000 + UNREACHABLE_NODES_MAX; node++)
    await nodes.expected.expect({ nodeId: node, roles: ['broker'], addresses: {} });
  const listed = await nodes.list();
  expect([listed.length, listed[0]?.node]).toEqual([UNREACHABLE_NODES_MAX, 1_000]);
  expect(warnings).toEqual([{ node: 7 }]);
  expect(await nodes.list()).toHaveLength(UNREACHABLE_NODES_MAX);
});

it('follows the state of a node without a read, and after an outage', async () => {
  const { clock, meta, run } = scene();
  const table = new NodeTable({ meta, clock });
  const stop = new AbortController();
  const following = table.follow(stop.signal);
  const stateAfter = async (ms = 0) => {
    await clock.advanceAndSettle(ms);
    return table.get(3)?.state;
  };
  expect([await stateAfter(), table.isLoaded]).toEqual([undefined, true]);
  const range = jest.spyOn(meta, 'range');
  const first = await run(3);
  expect(await stateAfter(600_000)).toBe('active');
  await expectRestart(meta, { nodeId: 3, roles: ['broker'], addresses: {} });
  await first.stop();
  expect(await stateAfter()).toBe('restarting');
  await (await run(3)).kill();
  expect([await stateAfter(TTL_MS + 1_000), range.mock.calls]).toEqual(['unreachable', []]);
  meta.setReachability('unreachable');
  expect(await stateAfter(60_000)).toBe('unreachable');
  meta.setReachability('reachable');
  await forgetNode(meta, 3);
  expect(await stateAfter(2_000)).toBeUndefined();
  stop.abort();
  await following;
});

it('follows changes after a restore has lowered the revision below that of a refresh', async () => {
  const { clock, meta, run } = scene();
  const table = new NodeTable({ meta, clock });
  const stop = new AbortController();
  const following = table.follow(stop.signal);
  await clock.advanceAndSettle(0);
  // Only other keys were lost, so the watches see no rollback.
  const range = jest
    .spyOn(meta, 'range')
    .mockResolvedValue({ ...(await meta.range({ key: 'absent' })), revision: 999 });
  await table.refresh();
  range.mockRestore();
  await run(3);
  await clock.advanceAndSettle(0);
  expect(table.get(3)?.state).toBe('active');
  stop.abort();
  await following;
});

it('an outdated row changes no key', async () => {
  const { clock, meta, nodesSeenFrom, run } = scene();
  const node = await run(3);
  const record = (await meta.get('nodes/3'))?.value ?? '';
  await node.kill();
  await clock.advanceAndSettle(TTL_MS + 1_000);
  const rows = await readNodeRows(meta);
  await meta.put('nodes/3', record);
  await nodesSeenFrom().expected.update(rows);
  expect((await readNodeRows(meta))[0]?.expectation).toEqual({ roles: ['meta', 'broker'] });
});

it('reads the keys of 0.7.0, and ignores malformed ones', async () => {
  const { meta } = scene();
  await meta.put('expected-nodes/2', '{"roles":["journal"],"silentSince":5}');
  await meta.put('join/nodes/2', '{"directoryId":"d","address":"b:1228","roles":["journal"]}');
  await meta.put('decommissioned-nodes/2', '{}');
  for (const key of ['expected-nodes/3', 'nodes/3', 'nodes/x']) await meta.put(key, '{');
  expect(await readNodeRows(meta)).toMatchObject([
    { id: 2, state: 'unreachable', address: 'b:1228', roles: ['journal'], decommission: 'begun' },
    { id: 3, state: 'stopped' },
  ]);
});
