// Tests connections to other nodes: bypassing proxies, following a moved name, and TLS to an IP address.

import dns from 'node:dns';
import { createServer, type Server } from 'node:net';
import { promisify } from 'node:util';
import { credentials, Server as RpcServer, ServerCredentials, status } from '@grpc/grpc-js';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { connectMeta } from '../src/client/connect-meta.js';
import type { ConnectMetaOptions } from '../src/client/connect-options.js';
import { CHANNEL_OPTIONS } from '../src/client/endpoint-connections.js';
import type { KnownMembers } from '../src/client/member-discovery.js';
import { ClusterClient } from '../src/gen/etcdserverpb/rpc.js';
import { MemoryStateAccess } from '../src/memory/memory-state-access.js';
import { type ProposalServer, startProposalServer } from './proposal-server.js';

const open: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of open.splice(0).reverse()) await close();
  jest.restoreAllMocks();
});

async function startNode(): Promise<{ readonly port: number }> {
  const node = await startProposalServer(new MemoryStateAccess(new ManualClock()));
  open.push(() => node.stop());
  return { port: Number(node.address.split(':')[1]) };
}

/** Nodes that share one state, and name all of them as members. */
async function startCluster(clusterId: string, size: number): Promise<ProposalServer[]> {
  const state = new MemoryStateAccess(new ManualClock());
  const nodes = await Promise.all(Array.from({ length: size }, () => startProposalServer(state)));
  for (const node of nodes) {
    node.members = { clusterId, addresses: nodes.map(({ address }) => address) };
    open.push(() => node.stop());
  }
  return nodes;
}

/** Returns a client and the member lists that it receives. */
function follow(options: Pick<ConnectMetaOptions, 'endpoints' | 'members'>) {
  const told: KnownMembers[] = [];
  let wake = () => {};
  const onMembers = (members: KnownMembers) => {
    told.push(members);
    wake();
  };
  const client = connectMeta(options, { onMembers });
  open.push(() => client.close());
  const next = async (): Promise<KnownMembers> => {
    if (told.length === 0)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    return told.shift() as KnownMembers; // there is one
  };
  return { client, next };
}

function clientOf(endpoint: string) {
  const client = connectMeta({ endpoints: [endpoint] });
  open.push(() => client.close());
  return client;
}

function listening(server: Server): Promise<number> {
  open.push(() => server.close());
  return new Promise((resolve) => {
    server.listen(0, '127.0.0.1', () => resolve((server.address() as { port: number }).port)); // it listens
  });
}

describe('a connection to a node', () => {
  it('bypasses the proxy in the environment', async () => {
    let asked = 0;
    const proxy = createServer((socket) => {
      asked++;
      socket.destroy();
    });
    const before = process.env['http_proxy'];
    process.env['http_proxy'] = `http://127.0.0.1:${await listening(proxy)}`;
    open.push(() => {
      if (before === undefined) delete process.env['http_proxy'];
      else process.env['http_proxy'] = before;
    });
    const { port } = await startNode();
    expect(await clientOf(`127.0.0.1:${port}`).put('k', Buffer.from('v'))).toMatchObject({ revision: 2 });
    expect(asked).toBe(0);
  });

  it('follows a name to its new address within the time of one request', async () => {
    const { port } = await startNode();
    let looked = 0;
    const answer = async () => [{ address: looked++ === 0 ? '127.0.0.2' : '127.0.0.1', family: 4 }];
    jest.spyOn(dns.promises, 'lookup').mockImplementation(answer as never); // one of its several shapes
    jest.spyOn(dns.promises, 'resolveTxt').mockRejectedValue(new Error('no such record'));
    expect(await clientOf(`node-2.cluster.test:${port}`).put('k', Buffer.from('v'))).toMatchObject({ revision: 2 });
    expect(looked).toBeGreaterThan(1);
  });

  it('follows a name from a server that keeps its connection but refuses every call', async () => {
    const [right] = await startCluster('7', 1);
    const port = right?.address.split(':')[1];
    const wrong = new RpcServer();
    open.push(() => wrong.forceShutdown());
    await promisify(wrong.bindAsync.bind(wrong))(`127.0.0.2:${port}`, ServerCredentials.createInsecure());
    const lookup = jest.spyOn(dns.promises, 'lookup').mockResolvedValue([{ address: '127.0.0.2', family: 4 }] as never); // one of its several shapes
    const client = new ClusterClient(`node-4.cluster.test:${port}`, credentials.createInsecure(), CHANNEL_OPTIONS);
    open.push(() => client.close());
    const failure = () =>
      new Promise((resolve) => client.memberList({ linearizable: false }, (error) => resolve(error?.code)));
    expect(await failure()).toBe(status.UNIMPLEMENTED);
    lookup.mockResolvedValue([{ address: '127.0.0.1', family: 4 }] as never); // as above
    let code = await failure();
    while (code === status.UNIMPLEMENTED) code = await failure();
    expect(code).toBeUndefined();
  }, 30_000);

  it('uses the address that another connection has found while lookups hang', async () => {
    const { port } = await startNode();
    const found = [{ address: '127.0.0.1', family: 4 }];
    const lookup = jest.spyOn(dns.promises, 'lookup').mockResolvedValue(found as never); // one of its several shapes
    await clientOf(`node-3.cluster.test:${port}`).put('k', Buffer.from('v'));
    lookup.mockReturnValue(new Promise(() => {}));
    expect(await clientOf(`node-3.cluster.test:${port}`).put('k', Buffer.from('v'))).toMatchObject({ revision: 3 });
  });
});

describe('the members of a cluster', () => {
  it('are discovered from any member, so the client survives the loss of its configured endpoint', async () => {
    const [first, ...others] = await startCluster('7', 3);
    const { client, next } = follow({ endpoints: [first?.address ?? ''] });
    await client.put('k', Buffer.from('v'));
    const { clusterId, addresses } = await next();
    expect({ clusterId, addresses }).toEqual(first?.members);
    first?.stop();
    expect((await client.get('k'))?.value.toString()).toBe('v');
    expect(others).toHaveLength(2);
  });

  it('are found from a stored member list when all configured endpoints are gone', async () => {
    const [old] = await startCluster('7', 1);
    const [living] = await startCluster('7', 1);
    old?.stop();
    const members = { clusterId: '7', addresses: [living?.address ?? ''] };
    const { client } = follow({ endpoints: [old?.address ?? ''], members });
    expect(await client.put('k', Buffer.from('v'))).toMatchObject({ revision: 2 });
  });

  it('are ignored if they are unreachable or belong to another cluster', async () => {
    const [own] = await startCluster('7', 1);
    const [stranger] = await startCluster('8', 1);
    const address = own?.address ?? '';
    if (own) own.members = { clusterId: '7', addresses: [stranger?.address ?? '', '127.0.0.1:1', address] };
    const { client, next } = follow({ endpoints: [address] });
    await client.put('k', Buffer.from('v'));
    expect(await next()).toEqual({ clusterId: '7', addresses: [address] });
  });
});
