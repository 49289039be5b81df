import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import type { Config } from '@robustmq/node-runtime';
import { unsupportedByVersion } from '@robustmq/node-runtime/internal';
import { ClusterNodes, NodeTable } from '@robustmq/roles';
import { ManualClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { PeerQueryFanOut } from '../src/peer-queries/peer-query-fan-out.js';

const unasked = () => Promise.reject(new Error('nobody asks'));
const own = { broker: unasked, clients: () => ({ total: 7, clients: [] }), ask: unasked, change: unasked };
const clientsOf = (nodes: ClusterNodes) =>
  new PeerQueryFanOut(new ManualClock(), () => nodes).query('connections', { matching: '' });

it('a node that has not read the metadata yet does not answer for its peers', async () => {
  const address = { host: '127.0.0.1', port: 1228 };
  const meta = { peers: new Map([1, 2, 3].map((id) => [id, address])) };
  const config = { node_id: 2, grpc: {}, meta } as unknown as Config; // no other member is read
  const reason = expect.stringContaining('has not yet read the addresses');
  expect(await clientsOf(new ClusterNodes({ config, tls: undefined, clock: new ManualClock() }, own))).toEqual({
    answers: [{ node: 2, total: 7, clients: [] }],
    missing: [
      { node: 1, reason },
      { node: 3, reason },
    ],
  });
});

it('an unresponsive node is named while it may still have clients, but a stopped node is not', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const [mute, closed] = [createServer((socket) => socket.destroy()), createServer()];
  for (const [index, server] of [mute, closed].entries()) {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo; // it listens
    const record = { nodeId: index + 2, incarnation: 'a', roles: ['broker'], version: '1', startedAt: '' };
    const addresses = { grpc: `127.0.0.1:${port}` };
    await meta.put(`nodes/${record.nodeId}`, Buffer.from(JSON.stringify({ ...record, addresses })));
  }
  closed.close();
  const config = { node_id: 1, grpc: {}, meta: { peers: new Map() } } as unknown as Config; // no other member is read
  const table = new NodeTable({ meta, clock });
  const all = new ClusterNodes({ config, tls: undefined, clock }, own, table);
  const end = new AbortController();
  const following = table.follow(end.signal);
  const whoIsMissing = async () => (await clientsOf(all)).missing.map(({ node }) => node);
  await clock.advanceAndSettle(1);
  expect(await whoIsMissing()).toEqual([2, 3]);

  await meta.delete({ prefix: 'nodes/' }); // as if their leases had expired
  await clock.advanceAndSettle(0);
  await clock.advanceAndSettle(14_000);
  expect(await whoIsMissing()).toEqual([2]);
  await clock.advanceAndSettle(7_000);
  expect(await whoIsMissing()).toEqual([]);
  end.abort();
  await following;
  mute.close();
});

it('waits for unavailable metadata only in the first request', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const range = jest.spyOn(meta, 'range').mockRejectedValueOnce(new Error('no leader'));
  const config = { node_id: 1, grpc: {}, meta: { peers: new Map() } } as unknown as Config; // no other member is read
  const all = new ClusterNodes({ config, tls: undefined, clock }, own, new NodeTable({ meta, clock }));
  expect((await clientsOf(all)).answers[0]?.total).toBe(7);
  range.mockReturnValue(new Promise(() => {}));
  expect((await clientsOf(all)).answers[0]?.total).toBe(7);
});

it('a command waits for its first read of the nodes, and fails without it', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const record = { nodeId: 7, incarnation: 'a', roles: ['broker'], version: '1', startedAt: '', addresses: {} };
  await meta.put('nodes/7', Buffer.from(JSON.stringify(record)));
  const config = { node_id: 1, grpc: {}, meta: { peers: new Map() } } as unknown as Config; // no other member is read
  const all = new ClusterNodes({ config, tls: undefined, clock }, undefined, new NodeTable({ meta, clock }));
  const read = meta.range.bind(meta);
  const range = jest.spyOn(meta, 'range').mockRejectedValue(new Error('no leader'));
  await expect(all.list()).rejects.toThrow('no leader');
  range.mockImplementation((...given) => pause(clock, 1_500).then(() => read(...given)));
  const listed = all.list();
  await clock.advanceAndSettle(2_000);
  expect(await listed).toMatchObject([{ nodeId: 7 }]);
});

it('says with a code that the version of a node lacks a query', async () => {
  const config = { node_id: 1, grpc: {}, meta: { peers: new Map() } } as unknown as Config; // no other member is read
  const earlier = { ...own, clients: () => Promise.reject(unsupportedByVersion('query')) };
  const { missing } = await clientsOf(new ClusterNodes({ config, tls: undefined, clock: new ManualClock() }, earlier));
  expect(missing).toMatchObject([{ node: 1, failure: 'unsupported' }]);
});

it('a brief query does not wait for a silent node, which is skipped once its query has timed out', async () => {
  const clock = new ManualClock();
  const nodes: Pick<ClusterNodes, 'local' | 'list' | 'ask' | 'isRegistered'> = {
    local: 1,
    list: async () => [1, 2].map((nodeId) => ({ nodeId, addresses: {} })),
    isRegistered: () => true,
    ask: ({ nodeId }) =>
      nodeId === 1 ? Promise.resolve({}) : pause(clock, 2000).then(() => Promise.reject(new Error('timed out'))),
  };
  const cluster = new PeerQueryFanOut(clock, () => nodes as ClusterNodes); // it uses no other member
  const results: unknown[] = [];
  const ask = () => cluster.queryBriefly('topic', { name: 't' }, 250).then((result) => results.push(result));
  const first = ask();
  await clock.advanceAndSettle(0);
  await clock.advanceAndSettle(250);
  await first;
  await clock.advanceAndSettle(1750);
  await ask();
  expect(results).toEqual([
    { answers: [{ node: 1 }], missing: [{ node: 2, reason: 'no response within 250 ms' }] },
    { answers: [{ node: 1 }], missing: [{ node: 2, reason: 'timed out' }] },
  ]);
});
