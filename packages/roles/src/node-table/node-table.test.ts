import { expect, it } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { registerNode } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { forgetNode, UNREACHABLE_NODES_MAX, UnreachableNodeTracker } from './node-table.js';

const TTL_MS = 10_000;

function scene() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const removed: number[] = [];
  const warnings: unknown[] = [];
  const log = { warn: (fields: unknown) => void warnings.push(fields) };
  const nodesSeenFrom = (client: MetaClient = meta) =>
    new UnreachableNodeTracker({ meta: client, clock, log, removed: () => removed });
  /** Starts a node that serves until its connection is closed or it is stopped. */
  const run = async (nodeId: number) => {
    const connection = meta.connect();
    const nodes = nodesSeenFrom(connection);
    const roles = ['meta' as const, 'broker' as const];
    const registration = await registerNode(
      { node: { nodeId, dataDirectoryId: `${nodeId}`, roles, addresses: {}, version: '1' }, leaseTtlMs: TTL_MS },
      { meta: connection, clock, onReplaced: () => {}, beforeLeaving: () => nodes.leave({ node_id: nodeId }) },
    );
    await nodes.expect({ node_id: nodeId, roles });
    return { kill: () => connection.close(), stop: () => registration.close() };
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
  expect(await first.refresh()).toMatchObject([{ node: 3, since }]);
  meta.setReachability('reachable');
  await run(3);
  expect(await first.refresh()).toEqual([]);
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
  expect(await nodes.list()).toEqual([]);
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
  await nodes.expect({ node_id: 7, roles: ['broker'] });
  await nodes.list();
  await clock.advanceAndSettle(1_000);
  for (let node = 1_000; node < 1_000 + UNREACHABLE_NODES_MAX; node++)
    await nodes.expect({ node_id: node, roles: ['broker'] });
  const listed = await nodes.list();
  expect([listed.length, listed[0]?.node]).toEqual([UNREACHABLE_NODES_MAX, 1_000]);
  expect(warnings).toEqual([{ node: 7 }]);
  expect(await nodes.list()).toHaveLength(UNREACHABLE_NODES_MAX);
});
