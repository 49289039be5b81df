// Tests a member that runs but makes no progress, with real sockets.

import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { eventually as poll } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { type Disk, nodeDisk } from '@robustmq/wal';
import { DEFAULT_REQUEST_LIMITS } from '../src/client/connect-options.js';
import { LocalMetaClient } from '../src/client/in-process-meta-client.js';
import { connectEtcd, connectMeta, fetchMembership, type MetaClient } from '../src/client/index.js';
import { MemoryStateAccess } from '../src/memory/memory-state-access.js';
import { mountEtcdServices } from '../src/service/mount-etcd-services.js';
import { SocketNodes } from './socket-nodes.js';

let nodes: SocketNodes;
const open: (() => unknown)[] = [];
beforeEach(async () => {
  nodes = await SocketNodes.open();
});
afterEach(async () => {
  for (const close of open.splice(0)) await close();
  await nodes.close();
}, 30_000);

function hangingDisk(): { readonly disk: Disk; hang(): () => void } {
  const disk = nodeDisk();
  let gate: Promise<void> | undefined;
  disk.open = async (...args) => {
    const file = await nodeDisk().open(...args);
    const sync = file.datasync.bind(file);
    file.datasync = () => sync().then(() => gate);
    return Object.defineProperty(file, 'writeThrough', { value: undefined });
  };
  const hang = () => {
    let resume = () => {};
    gate = new Promise((resolve) => {
      resume = resolve;
    });
    open.push(resume);
    return resume;
  };
  return { disk, hang };
}

const eventually = (assertions: () => void) => poll(assertions, { intervalMs: 50 });

/** Collects the values of the key `k`. */
function watched(client: MetaClient): string[] {
  const values: string[] = [];
  const collect = async () => {
    for await (const { events } of client.watch('k', { fromRevision: 1 }))
      for (const event of events) if (event.type === 'put') values.push(event.kv.value.toString());
  };
  collect().catch((error: Error) => values.push(error.message));
  return values;
}

it('a member with a hung disk serves nothing, and its clients miss and repeat no change', async () => {
  const all = [await nodes.node(1), await nodes.node(2), await nodes.node(3)];
  const members = await Promise.all(
    all.map(async (node) => {
      const { disk, hang } = hangingDisk();
      return { hang, address: `127.0.0.1:${node.port}`, service: await nodes.start(node, all, { disk }) };
    }),
  );
  const [hung, healthy] = members.filter(({ service }) => service.status().role !== 'leader');
  if (!hung || !healthy) throw new Error('there are two followers');
  const { client } = hung.service;
  const remote = connectMeta({ endpoints: [hung.address, healthy.address] });
  const pinned = connectEtcd({ endpoints: [hung.address], requestTimeoutMs: 1_000 });
  open.push(() => Promise.all([remote.close(), pinned.close()]));
  const watches = [watched(client), watched(remote)];
  const allHave = (...values: string[]) => eventually(() => expect(watches).toEqual([values, values]));
  const lease = await client.grantLease(600_000);
  await client.put('k', 'before');
  await allHave('before');

  const resume = hung.hang();
  await healthy.service.client.put('k', 'hung');
  const [read, membership] = await Promise.all([
    client.get('k'),
    fetchMembership({ endpoints: [healthy.address] }),
    client.put('other', 'x'),
  ]);
  expect(read?.value.toString()).toBe('hung');
  expect(membership.members.filter(({ progress }) => progress?.isStalled)).toMatchObject([{ address: hung.address }]);
  await allHave('before', 'hung');
  expect(await client.keepLeaseAlive(lease.id)).toEqual({ ttlMs: 600_000 });
  const refused = [pinned.get('k'), pinned.get('k', { consistency: 'serializable' }), pinned.keepLeaseAlive(lease.id)];
  expect(await Promise.allSettled(refused)).toMatchObject(refused.map(() => ({ status: 'rejected' })));
  expect(hung.service.warnings()).toEqual([expect.stringContaining('is stalled')]);

  resume();
  await eventually(() => expect(hung.service.warnings()).toEqual([]));
  await client.put('k', 'after');
  await allHave('before', 'hung', 'after');
}, 120_000);

async function serveEtcdApi(memberId: number, access: MemoryStateAccess): Promise<string> {
  const { server, port } = await nodes.node(memberId);
  const stamp = () => ({ clusterId: '1', memberId, term: 1 });
  const view = () => ({ ...stamp(), leader: 2, commitIndex: 0, appliedIndex: 0, members: [], shortMembers: [] });
  const deps = { limits: DEFAULT_REQUEST_LIMITS, clock: systemClock, prng: createPrng(1) };
  mountEtcdServices(
    { ...deps, access, stamp, view, transferLeadership: async () => {} },
    server.addService.bind(server),
  );
  return `127.0.0.1:${port}`;
}

it('a watch leaves an etcd member that keeps its stream open, but has fallen behind', async () => {
  const [behind, current] = [new MemoryStateAccess(systemClock), new MemoryStateAccess(systemClock)];
  const put = (access: MemoryStateAccess, value: string) =>
    new LocalMetaClient({ access, limits: DEFAULT_REQUEST_LIMITS, prng: createPrng(1) }).put('k', value);
  const endpoints = [await serveEtcdApi(1, behind), await serveEtcdApi(2, current)];
  const client = connectEtcd({ endpoints, attemptTimeoutMs: 500 });
  open.push(() => client.close());
  const values = watched(client);
  for (const member of [behind, current]) await put(member, 'before');
  await eventually(() => expect(values).toEqual(['before']));
  behind.readBarrier = () => new Promise(() => {});
  await put(current, 'after');
  await eventually(() => expect(values).toEqual(['before', 'after']));
}, 60_000);
