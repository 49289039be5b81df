// Tests adding, removing and replacing nodes, with real sockets and disks.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  credentials,
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { connectMeta } from '../src/client/index.js';
import { toRpcFailure } from '../src/client/rpc-status.js';
import type { GroupName } from '../src/driver/group-id.js';
import { ClusterClient, MaintenanceClient } from '../src/gen/etcdserverpb/rpc.js';
import { MetaError, type MetaService, startMeta } from '../src/index.js';

interface Node {
  readonly id: number;
  readonly port: number;
  readonly server: Server;
  service: MetaService | undefined;
  failure: Promise<Error>;
}

let directory = '';
/** The leader's response to a promotion request. */
let promotions: 'made' | 'refused' = 'made';
/** The warnings of all nodes. */
const warnings: string[] = [];
const nodes: Node[] = [];
const clients: ClusterClient[] = [];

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

interface StartOptions {
  readonly join?: boolean;
  readonly clusterName?: string;
  readonly secret?: string;
  readonly groups?: readonly GroupName[];
}

async function start(node: Node, among: readonly Node[], options: StartOptions = {}): Promise<void> {
  const peers = Object.fromEntries(among.map(({ id, port }) => [id, `127.0.0.1:${port}`]));
  const dataDirectory = join(directory, String(node.id));
  let failed: (error: Error) => void = () => {};
  node.failure = new Promise((resolve) => {
    failed = resolve;
  });
  node.service = await startMeta(
    { nodeId: node.id, clusterName: 'members', directory: dataDirectory, peers, onError: failed, ...options },
    {
      rpc: { mount: (definition, implementation) => node.server.addService(definition, refusing(implementation)) },
      logger: { ...nullLogger, warn: (...words: readonly unknown[]) => void warnings.push(JSON.stringify(words)) },
    },
  );
}

/** Wraps the service: it promotes nobody unless `promotions` is 'made'. */
function refusing(implementation: UntypedServiceImplementation): UntypedServiceImplementation {
  const promote = implementation['memberPromote'] as handleUnaryCall<unknown, unknown> | undefined; // of the one service that has it
  if (!promote) return implementation;
  const memberPromote: handleUnaryCall<unknown, unknown> = (call, answer) => {
    if (promotions === 'made') promote(call, answer);
    else answer(toRpcFailure(new MetaError('LEARNER_NOT_READY', 'It is told to wait.')));
  };
  return { ...implementation, memberPromote };
}

async function stop(node: Node): Promise<void> {
  await node.service?.close();
  node.service = undefined;
  node.server.forceShutdown();
}

function cluster(node: Node): ClusterClient {
  const client = new ClusterClient(`127.0.0.1:${node.port}`, credentials.createInsecure());
  clients.push(client);
  return client;
}

function call<Answer>(run: (done: (error: Error | null, answer: Answer) => void) => unknown): Promise<Answer> {
  return new Promise((resolve, reject) => {
    run((error, answer) => (error ? reject(error) : resolve(answer)));
  });
}

function voters(node: Node, wanted: readonly number[]): Promise<void> {
  return new Promise((resolve) => {
    const look = () => {
      const now = node.service?.status().membership.voters ?? [];
      if (JSON.stringify(now) === JSON.stringify(wanted)) resolve();
      else setImmediate(look);
    };
    look();
  });
}

/** A leader sends 256 KiB of the log per message, and waits for the response before it sends more. */
async function putMoreThanOneMessage(node: Node): Promise<void> {
  for (let i = 0; i < 4; i++) await node.service?.client.put(`filler ${i}`, Buffer.alloc(100_000));
}

async function lead(next: Node, now: Node): Promise<void> {
  const maintenance = new MaintenanceClient(`127.0.0.1:${now.port}`, credentials.createInsecure());
  await call((done) => maintenance.moveLeader({ targetID: String(next.id) }, done));
  maintenance.close();
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'meta-members-'));
});

afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  for (const node of nodes.splice(0)) await stop(node);
  await rm(directory, { recursive: true, force: true });
});

describe('a cluster whose members change', () => {
  it('adds joining nodes, replaces a lost node with a new id, and notifies a removed node', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    await one.service?.client.put('before', Buffer.from('x'));

    const two = await newNode(2);
    await start(two, [one, two], { join: true });
    await voters(two, [1, 2]);
    const three = await newNode(3);
    // It knows only node 2, which forwards the request to the leader.
    await start(three, [two, three], { join: true });
    await voters(three, [1, 2, 3]);
    expect(await three.service?.client.range({ prefix: '' })).toMatchObject({ count: 1 });
    await three.service?.client.put('from three', Buffer.from('x'));

    // Node 2 loses its disk: it is replaced by node 4.
    await stop(two);
    const four = await newNode(4);
    const joined = start(four, [one, three, four], { join: true });
    await joined;
    await voters(four, [1, 2, 3, 4]);
    await call((done) => cluster(four).memberRemove({ ID: '2' }, done));
    await voters(four, [1, 3, 4]);
    const again = await newNode(2);
    await expect(start(again, [one, again], { join: true })).rejects.toMatchObject({ code: 'REMOVED' });

    // Node 3 is removed while it runs, and reports that.
    await call((done) => cluster(one).memberRemove({ ID: '3' }, done));
    expect(await three.failure).toMatchObject({ code: 'REMOVED' });
    expect(three.service?.isReady()).toBe(false);
    // through the remaining members, for a graceful shutdown
    await three.service?.client.put('after', Buffer.from('x'));
    expect(await one.service?.client.range({ prefix: '' })).toMatchObject({ count: 3 });

    // A remote client fails over from the removed member.
    const remote = connectMeta({ endpoints: [three, one].map(({ port }) => `127.0.0.1:${port}`) });
    await remote.put('remote', Buffer.from('x')).finally(() => remote.close());
    expect(await one.service?.client.get('remote')).toMatchObject({ version: 1 });
  }, 60_000);

  it('adds a node while the leader is not a founder', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    await putMoreThanOneMessage(one);
    const two = await newNode(2);
    await start(two, [one, two], { join: true });
    await voters(two, [1, 2]);
    await lead(two, one);
    const three = await newNode(3);
    await start(three, [one, three], { join: true });
    await voters(three, [1, 2, 3]);
    expect(three.service?.status().leader).toBe(2);
  }, 30_000);

  it('readmits a member that was offline while all others were replaced', async () => {
    const [one, two, three] = [await newNode(1), await newNode(2), await newNode(3)];
    await Promise.all([one, two, three].map((node) => start(node, [one, two, three])));
    await stop(three);
    const [four, five] = [await newNode(4), await newNode(5)];
    for (const node of [four, five]) await start(node, [one, two, four, five], { join: true });
    await voters(four, [1, 2, 3, 4, 5]);
    await putMoreThanOneMessage(four);
    for (const ID of ['1', '2']) await call((done) => cluster(four).memberRemove({ ID }, done));
    await voters(four, [3, 4, 5]);
    for (const node of [one, two]) await stop(node);
    const again = await newNode(3, three.port);
    await start(again, [one, two, again]);
    await voters(again, [3, 4, 5]);
    expect(await again.service?.client.range({ prefix: 'filler' })).toMatchObject({ count: 4 });
  }, 30_000);

  it('rejects a node with another cluster name or an unexpected secret, and keeps its id free', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    const join = async (id: number, options: StartOptions) => {
      const node = await newNode(id);
      await start(node, [one, node], { join: true, ...options });
    };
    await expect(join(2, { secret: 'x' })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    await expect(join(3, { clusterName: 'others' })).rejects.toMatchObject({
      code: 'WRONG_CLUSTER',
      message: expect.stringContaining('to join cluster "others", but this is cluster "members"'),
    });
    expect(one.service?.status().membership).toMatchObject({ voters: [1], learners: [] });
    const turnedAway = warnings.filter((line) => line.includes('rejected a request to join the cluster'));
    expect(turnedAway).toEqual([expect.stringContaining('secret'), expect.stringContaining('others')]);
  });

  it('adds and removes several nodes concurrently', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    const joining = await Promise.all([2, 3, 4, 5].map((id) => newNode(id)));
    await Promise.all(joining.map((node) => start(node, [one, ...joining], { join: true })));
    await Promise.all(joining.map((node) => voters(node, [1, 2, 3, 4, 5])));
    await Promise.all(['4', '5'].map((ID) => call((done) => cluster(one).memberRemove({ ID }, done))));
    await voters(one, [1, 2, 3]);
  }, 60_000);

  it('promotes a learner that was stopped and then restarted like any other member', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    const two = await newNode(2);
    promotions = 'refused';
    await start(two, [one, two], { join: true });
    await stop(two);
    expect(one.service?.status().membership).toMatchObject({ voters: [1], learners: [2] });
    promotions = 'made';
    await start(await newNode(2, two.port), [one, two]);
    await voters(one, [1, 2]);
  }, 30_000);

  it('admits a node that a stock client added, and does not wait for it', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    const two = await newNode(2);
    const request = { peerURLs: [`http://127.0.0.1:${two.port}`], isLearner: false };
    const { member } = await call<{ member: { ID: string } | undefined }>((done) =>
      cluster(one).memberAdd(request, done),
    );
    expect(member).toMatchObject({ ID: '2' });
    // An offline voter would be half of the quorum.
    await one.service?.client.put('meanwhile', Buffer.from('x'));
    await start(two, [one, two], { join: true });
    await voters(one, [1, 2]);
  }, 30_000);

  it('reports members as etcd does', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    const client = cluster(one);
    const own = `http://127.0.0.1:${one.port}`;
    await expect(call((done) => client.memberAdd({ peerURLs: [own], isLearner: true }, done))).rejects.toMatchObject({
      details: 'etcdserver: Peer URLs already exists',
    });
    const url = 'http://127.0.0.1:1';
    const added = await call<{ member: { ID: string } | undefined }>((done) =>
      client.memberAdd({ peerURLs: [url], isLearner: true }, done),
    );
    expect(added.member).toMatchObject({ ID: '2', name: '', isLearner: true, peerURLs: [url], clientURLs: [] });
    await expect(call((done) => client.memberAdd({ peerURLs: [url], isLearner: true }, done))).rejects.toMatchObject({
      details: 'etcdserver: Peer URLs already exists',
    });
    await expect(call((done) => client.memberPromote({ ID: '2' }, done))).rejects.toMatchObject({
      details: 'etcdserver: can only promote a learner member which is in sync with leader',
    });
    await expect(call((done) => client.memberPromote({ ID: '1' }, done))).rejects.toMatchObject({
      details: 'etcdserver: can only promote a learner member',
    });
    await expect(call((done) => client.memberUpdate({ ID: '2', peerURLs: [own] }, done))).rejects.toMatchObject({
      details: 'etcdserver: Peer URLs already exists',
    });
    const moved = 'http://127.0.0.1:2';
    expect(await call((done) => client.memberUpdate({ ID: '2', peerURLs: [moved] }, done))).toMatchObject({
      members: [{ ID: '1' }, { ID: '2', peerURLs: [moved] }],
    });
    await call((done) => client.memberRemove({ ID: '2' }, done));
    await expect(call((done) => client.memberRemove({ ID: '2' }, done))).rejects.toMatchObject({
      details: 'etcdserver: member not found',
    });
    // An id is never reused.
    const next = await call<{ member: { ID: string } | undefined }>((done) =>
      client.memberAdd({ peerURLs: [url], isLearner: true }, done),
    );
    expect(next.member?.ID).toBe('3');
  }, 30_000);

  it.each([
    ['leads', 2],
    ['follows', 1],
  ])(
    'of two nodes, one continues alone if the node that %s shuts down gracefully, and that node later votes again',
    async (_, leader) => {
      const one = await newNode(1);
      await start(one, [one], { groups: ['metadata', 'mqtt'] });
      const two = await newNode(2);
      await start(two, [one, two], { join: true, groups: ['metadata', 'mqtt'] });
      await voters(one, [1, 2]);
      if (leader === 2) await lead(two, one);
      await stop(two);
      expect(one.service?.status().membership).toMatchObject({ voters: [1], learners: [2] });
      for (const group of ['metadata', 'mqtt']) await one.service?.group(group).client.put('alone', Buffer.from('x'));
      const again = await newNode(2, two.port);
      await start(again, [one, again], { groups: ['metadata', 'mqtt'] });
      await voters(again, [1, 2]);
      expect(await again.service?.group('mqtt').client.range({ prefix: 'alone' })).toMatchObject({ count: 1 });
    },
    30_000,
  );

  it('is joined by a node that learns the addresses from the state, after all restarted', async () => {
    const one = await newNode(1);
    await start(one, [one]);
    const two = await newNode(2);
    await start(two, [one, two], { join: true });
    await voters(one, [1, 2]);
    await stop(two);
    await stop(one);
    const [oneAgain, twoAgain] = [await newNode(1, one.port), await newNode(2, two.port)];
    // Node 1 is still configured as standalone, but the stored membership takes precedence.
    await Promise.all([start(oneAgain, [one]), start(twoAgain, [one, two])]);
    await twoAgain.service?.client.put('k', Buffer.from('v'));
    expect(await oneAgain.service?.client.range({ prefix: '' })).toMatchObject({ count: 1 });
  }, 30_000);
});
