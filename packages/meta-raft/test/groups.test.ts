// Tests several Raft groups on three nodes, with real sockets and disks.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { credentials, Metadata, Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { connectMeta } from '../src/client/connect-meta.js';
import type { MetaClient } from '../src/client/meta-client-interface.js';
import { ClusterClient, KVClient, MaintenanceClient, RangeRequest } from '../src/gen/etcdserverpb/rpc.js';
import { type MetaService, repairQuorum, startMeta } from '../src/index.js';
import { collect } from './meta-client-contract.js';

const GROUPS = ['metadata', 'mqtt', 'offset'] as const;
const bytes = (text: string) => Buffer.from(text);

interface Node {
  readonly id: number;
  readonly port: number;
  readonly server: Server;
  service: MetaService | undefined;
  failure: Promise<Error>;
}

let directory = '';
let nodes: Node[] = [];
const closing: (() => unknown)[] = [];

async function newNode(id: number, port = 0): Promise<Node> {
  const server = new Server();
  const bound = await new Promise<number>((resolve, reject) => {
    server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error, at) =>
      error ? reject(error) : resolve(at),
    );
  });
  const node: Node = { id, port: bound, server, service: undefined, failure: new Promise(() => {}) };
  nodes.push(node);
  return node;
}

async function start(node: Node, among: readonly Node[], more: object = {}): Promise<void> {
  const peers = Object.fromEntries(among.map(({ id, port }) => [id, `127.0.0.1:${port}`]));
  const dataDirectory = join(directory, String(node.id));
  let failed: (error: Error) => void = () => {};
  node.failure = new Promise((resolve) => {
    failed = resolve;
  });
  node.service = await startMeta(
    {
      nodeId: node.id,
      clusterName: 'groups',
      directory: dataDirectory,
      peers,
      groups: GROUPS,
      onError: failed,
      ...more,
    },
    { rpc: { mount: (definition, implementation) => node.server.addService(definition, implementation) } },
  );
}

async function stop(node: Node): Promise<void> {
  await node.service?.close();
  node.service = undefined;
  node.server.forceShutdown();
}

async function founded(count: number): Promise<Node[]> {
  const founders = await Promise.all(Array.from({ length: count }, (_, i) => newNode(i + 1)));
  await Promise.all(founders.map((node) => start(node, founders)));
  return founders;
}

function connect(node: Node, group?: (typeof GROUPS)[number]): MetaClient {
  const client = connectMeta({ endpoints: [`127.0.0.1:${node.port}`], ...(group ? { group } : {}) });
  closing.push(() => client.close());
  return client;
}

function call<Answer>(run: (done: (error: Error | null, answer: Answer) => void) => unknown): Promise<Answer> {
  return new Promise((resolve, reject) => {
    run((error, answer) => (error ? reject(error) : resolve(answer)));
  });
}

function cluster(node: Node): ClusterClient {
  const client = new ClusterClient(`127.0.0.1:${node.port}`, credentials.createInsecure());
  closing.push(() => client.close());
  return client;
}

/** Returns the status of every group on a running node. */
const statuses = ({ service }: Node) => GROUPS.map((name) => service?.group(name).status());

/** Resolves when one of the nodes leads all groups. */
function gathered(among: readonly Node[]): Promise<void> {
  return until(() => {
    const leaders = among.flatMap((node) => statuses(node).map((status) => status?.leader));
    return leaders[0] !== undefined && leaders.every((leader) => leader === leaders[0]);
  });
}

const haveVoters = (among: readonly Node[], voters: readonly number[]) =>
  until(() => among.every((node) => statuses(node).every((s) => `${s?.membership.voters}` === `${voters}`)));

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'meta-groups-'));
  nodes = [];
});

afterEach(async () => {
  for (const close of closing.splice(0)) await close();
  for (const node of nodes) await stop(node);
  await rm(directory, { recursive: true, force: true });
});

describe('three groups on three nodes', () => {
  it('are independent stores, through every client on every node', async () => {
    const [one, two] = (await founded(3)) as [Node, Node];
    await one.service?.client.put('key', bytes('of metadata'));
    const offset = one.service?.group('offset').client as MetaClient; // it runs
    const { revision } = await offset.put('key', bytes('of offset'));
    expect(revision).toBe(2);
    expect(await offset.put('key', bytes('again'))).toEqual({ revision: 3 });

    const outside = connect(two, 'offset');
    expect((await outside.get('key'))?.value.toString()).toBe('again');
    expect((await connect(two).get('key'))?.value.toString()).toBe('of metadata');
    expect(await connect(two, 'mqtt').get('key')).toBeUndefined();
    const lease = await outside.grantLease(60_000);
    await outside.put('leased', bytes('x'), { lease: lease.id });
    await expect(connect(two).keepLeaseAlive(lease.id)).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' });
    expect((await outside.keepLeaseAlive(lease.id)).ttlMs).toBe(60_000);
    const watch = collect(outside.watch({ prefix: '' }, { fromRevision: 2 }));
    await watch.until(4);
    expect(watch.seen).toEqual(['2 put key=of offset v1', '3 put key=again v2', '4 put leased=x v1']);
    await watch.stop();
  }, 30_000);

  it('are selected in the metadata of an etcd API call, and an unknown group is rejected', async () => {
    const [one] = (await founded(1)) as [Node];
    await one.service?.group('mqtt').client.put('a', bytes('1'));
    const kv = new KVClient(`127.0.0.1:${one.port}`, credentials.createInsecure());
    closing.push(() => kv.close());
    const range = (group: string | undefined) => {
      const metadata = new Metadata();
      if (group !== undefined) metadata.set('robustmq-group', group);
      const request = { ...RangeRequest.decode(new Uint8Array()), key: bytes('a') };
      return call<{ count: number }>((done) => kv.range(request, metadata, done));
    };
    expect(await range('mqtt')).toMatchObject({ count: 1 });
    expect(await range('metadata')).toMatchObject({ count: 0 });
    expect(await range(undefined)).toMatchObject({ count: 0 });
    await expect(range('messages')).rejects.toMatchObject({ details: 'etcdserver: not capable' });
    expect(() => one.service?.group('messages')).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
  });

  it('have one leader, which changes when it stops or transfers leadership', async () => {
    const all = await founded(3);
    await gathered(all);
    const leaderOf = (among: readonly Node[]) =>
      among.find(({ id }) => among[0]?.service?.status().leader === id) as Node; // gathered
    const first = leaderOf(all);
    const next = all.find((node) => node !== first) as Node; // of three
    const maintenance = new MaintenanceClient(`127.0.0.1:${first.port}`, credentials.createInsecure());
    closing.push(() => maintenance.close());
    await call((done) => maintenance.moveLeader({ targetID: String(next.id) }, done));
    await until(() => statuses(next).every((status) => status?.role === 'leader'));
    await stop(next);
    const rest = all.filter((node) => node !== next);
    await gathered(rest);
    for (const name of GROUPS) await leaderOf(rest).service?.group(name).client.put('still', bytes('here'));
  }, 30_000);

  it('add and remove a node together', async () => {
    const founders = await founded(2);
    const [one, two] = founders as [Node, Node];
    for (const name of GROUPS) await one.service?.group(name).client.put('before', bytes(name));
    const three = await newNode(3);
    await start(three, [...founders, three], { join: true });
    await haveVoters([one, two, three], [1, 2, 3]);
    for (const name of GROUPS)
      expect((await three.service?.group(name).client.get('before'))?.value.toString()).toBe(name);

    await gathered([one, two, three]);
    const leader = [one, two, three].find(({ id }) => one.service?.status().leader === id) as Node; // gathered
    const goes = [one, two, three].find((node) => node !== leader) as Node; // of three
    const stays = [one, two, three].filter((node) => node !== goes);
    await call((done) => cluster(leader).memberRemove({ ID: String(goes.id) }, done));
    expect(await goes.failure).toMatchObject({ code: 'REMOVED' });
    await haveVoters(
      stays,
      stays.map(({ id }) => id),
    );
    await until(() => stays.flatMap(statuses).every((status) => status?.membership.retired?.includes(goes.id)));
  }, 60_000);

  it('remove one of two nodes, whose vote every group needs for that', async () => {
    const [one, two] = (await founded(2)) as [Node, Node];
    await gathered([one, two]);
    const [leader, goes] = one.service?.status().leader === 1 ? [one, two] : [two, one];
    await call((done) => cluster(leader).memberRemove({ ID: String(goes.id) }, done));
    await haveVoters([leader], [leader.id]);
    for (const name of GROUPS) await leader.service?.group(name).client.put('alone', bytes('x'));
  }, 30_000);

  it('remove their leader, and no longer need it once the removal is acknowledged', async () => {
    const all = await founded(3);
    await gathered(all);
    const leader = all.find(({ id }) => all[0]?.service?.status().leader === id) as Node; // gathered
    const stays = all.filter((node) => node !== leader);
    await call((done) => cluster(leader).memberRemove({ ID: String(leader.id) }, done));
    const next = stays.find((node) => node.service?.status().role === 'leader') as Node; // it answered
    for (const status of statuses(next)) expect(status?.membership.voters).not.toContain(leader.id);
    await haveVoters(
      stays,
      stays.map(({ id }) => id),
    );
    expect(await leader.failure).toMatchObject({ code: 'REMOVED' });
    for (const name of GROUPS) await stays[0]?.service?.group(name).client.put('after', bytes('x'));
  }, 30_000);

  it('are all repaired after a permanent loss of quorum', async () => {
    const all = (await founded(3)) as [Node, Node, Node];
    for (const name of GROUPS) await all[1].service?.group(name).client.put('kept', bytes(name));
    for (const node of all) await stop(node);
    const options = { nodeId: 2, clusterName: 'groups', directory: join(directory, '2') };
    await repairQuorum(options, { disk: nodeDisk(), clock: systemClock, prng: createPrng('repair') });
    const survivor = await newNode(2, all[1].port);
    await start(survivor, all);
    await haveVoters([survivor], [2]);
    for (const name of GROUPS) {
      const client = survivor.service?.group(name).client;
      expect((await client?.get('kept'))?.value.toString()).toBe(name);
      await client?.put('after', bytes('x'));
    }
  }, 30_000);

  it('are fixed at bootstrap', async () => {
    const [one] = (await founded(1)) as [Node];
    for (const name of GROUPS) await one.service?.group(name).client.put('kept', bytes(name));
    await stop(one);
    const again = await newNode(1);
    await expect(start(again, [again], { groups: ['metadata'] })).rejects.toMatchObject({
      code: 'DIRECTORY_MISMATCH',
      message: expect.stringContaining('created with the groups metadata, mqtt, offset, not metadata'),
    });
    await stop(again);
    const right = await newNode(1);
    await start(right, [right]);
    for (const name of GROUPS)
      expect((await right.service?.group(name).client.get('kept'))?.value.toString()).toBe(name);
    await stop(right);

    const other = await newNode(9);
    await start(other, [other], { groups: ['metadata'] });
    await stop(other);
    const more = await newNode(9);
    await expect(start(more, [more])).rejects.toMatchObject({ code: 'DIRECTORY_MISMATCH' });
    for (const groups of [['mqtt'], ['metadata', 'messages']]) {
      await expect(start(more, [more], { groups })).rejects.toMatchObject({ code: 'INVALID' });
    }
  }, 30_000);
});
