// A safe stop or a removal must not take away a node that the cluster depends on.

import { spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { JOURNAL_KEYS, listJournalNodes } from '@robustmq/journal-engine/client';
import { META_SERVICES, type MetaService, startMeta } from '@robustmq/meta-raft';
import { LeaseRenewer, MetaError } from '@robustmq/meta-raft/client';
import { Health, type LoadedConfig, loadConfig, startRpcServer } from '@robustmq/node-runtime';
import type { NodeAnswers } from '@robustmq/node-runtime/rpc-nodes';
import { readDecommission } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { whenSafe } from '../src/cli/stop-when-replicated.js';
import { AuditLog } from '../src/operations/audit-log.js';
import { removeJournalNode } from '../src/operations/journal.js';
import { removeNode } from '../src/operations/node-removal.js';
import type { Operation } from '../src/operations/operation.js';
import { setReplicationFactor } from '../src/operations/replication.js';
import { previewOperation, runOperation } from '../src/operations/run-operation.js';
import { runCommand } from './command-runner.js';
import { nodeStateText } from './node-states.js';

const opened: (() => unknown)[] = [];
let meta: MetaService;
let loaded: LoadedConfig;
let address: string;
/** What every node reports. */
let nodeState: string;

beforeAll(async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-removal-'));
  opened.push(() => rm(directory, { recursive: true, force: true }));
  const broker = async () => ({ state: 'serves', runs: true, clients: 0, sessions: 0, unheard: [], nodeState });
  const rpc = await startRpcServer(
    { bind: { host: '127.0.0.1', port: 0 }, services: META_SERVICES },
    { health: new Health({ checks: [] }), answers: { broker } as unknown as NodeAnswers }, // nothing else is requested
  );
  opened.push(() => rpc.close());
  address = `127.0.0.1:${rpc.address.port}`;
  loaded = loadConfig({ set: [`data_path=${directory}`, `grpc.bind=${address}`, `meta.peers.1=${address}`] });
  const options = { nodeId: 1, clusterName: loaded.config.cluster_name, directory: join(directory, 'meta') };
  meta = await startMeta({ ...options, peers: { 1: address } }, { rpc });
  opened.push(() => meta.close());
}, 60_000);
beforeEach(async () => {
  nodeState = nodeStateText();
  for (const prefix of ['journal/', 'nodes/', 'stopping-node', 'restarting-nodes/', 'decommissioned-nodes/'])
    await meta.client.delete({ prefix });
});
afterAll(async () => {
  for (const close of opened.reverse()) await close();
});

const put = (key: string, value: object) => meta.client.put(key, Buffer.from(JSON.stringify(value)));

/** A journal of the nodes 1 to 3. Each shard is given by the nodes that have its replicas. */
async function journal({ live, shards }: { live: readonly number[]; shards: readonly (readonly number[])[] }) {
  for (const node of [1, 2, 3]) await put(JOURNAL_KEYS.node(node), { incarnation: `${node}` });
  for (const node of live) await put(JOURNAL_KEYS.liveNode(node), { incarnation: `${node}`, freeBytes: 1, leads: 0 });
  for (const [uid, nodes] of shards.entries()) {
    const name = `mqtt/default/messages/${uid}`;
    const shard = { name, uid, epoch: 1, logStart: 0, config: { cleanup: 'keep' }, replication: nodes.length };
    await put(JOURNAL_KEYS.shard(name), shard);
    const replicas = nodes.map((node) => ({ node, incarnation: `${node}` }));
    await put(JOURNAL_KEYS.segment(uid, 1), { epoch: 1, state: 'open', base: 0, generation: 0, replicas });
  }
}

/** Registers nodes that respond. */
async function register(nodes: readonly number[], roles = ['journal', 'broker']) {
  for (const nodeId of nodes)
    await put(`nodes/${nodeId}`, {
      nodeId,
      incarnation: 'a',
      roles,
      version: '1',
      startedAt: '',
      addresses: { grpc: address },
    });
}

/** Interrupts a command when it starts to wait. */
const interruptAt = (waiting: RegExp) => (line: string) => {
  if (waiting.test(line)) throw new Error(line);
};

const operationContext = () => ({
  caller: { name: 'ann', role: 'admin', address: 'local' } as const,
  services: {
    program: 'robust-server',
    clock: systemClock,
    config: () => loaded.config,
    meta: async () => meta.client,
  },
});

it('a relaxed shard with one replica is treated like any other shard', async () => {
  await register([1, 2, 3]);
  await journal({ live: [1, 2, 3], shards: [[2], [1, 2, 3]] });
  for (const node of [1, 2, 3]) await put(JOURNAL_KEYS.node(node), { incarnation: `${node}`, configuredFactor: 3 });
  const name = 'mqtt/default/messages/0';
  const config = { cleanup: 'keep', durability: { kind: 'relaxed', ms: 100, bytes: 1024 } };
  await put(JOURNAL_KEYS.shard(name), { name, uid: 0, epoch: 1, logStart: 0, config });
  await expect(whenSafe(loaded, interruptAt(/^waiting/), async () => 'stopped', 2)).rejects.toThrow('only replica');
  expect(await runOperation(setReplicationFactor, { replicationFactor: 3 }, operationContext())).toMatchObject({
    reassignment: { done: false, shardsToUpdate: 1 },
    warnings: [],
  });
});

describe('stop --when-safe', () => {
  const stop = (node = 2) => whenSafe(loaded, interruptAt(/^waiting/), async () => 'stopped', node);
  beforeEach(() => register([1, 2, 3]));

  it('proceeds when every shard has all of its replicas', async () => {
    await journal({ live: [1, 2, 3], shards: [[1], [1, 2, 3]] });
    await expect(stop()).resolves.toBe('stopped');
  });

  it('waits if its very first request fails', async () => {
    const set = ['grpc.bind=127.0.0.1:1', 'meta.peers.1=127.0.0.1:1', `data_path=${loaded.config.data_path}`];
    await expect(whenSafe(loadConfig({ set }), interruptAt(/^waiting/), async () => 'stopped')).rejects.toThrow(
      /^waiting: the metadata is unavailable/,
    );
  }, 60_000);

  it('lets only one of three nodes that ask at the same time stop', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    const outcomes = await Promise.all([1, 2, 3].map(() => stop().catch((error: Error) => error.message)));
    const waiting = expect.stringContaining('waiting: another node is stopping');
    expect(outcomes.sort()).toEqual(['stopped', waiting, waiting]);
  });

  it('lets the next node stop only after the lease of the previous one has expired', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    await stop();
    await expect(stop()).rejects.toThrow('another node is stopping');
    await meta.client.revokeLease((await meta.client.get('stopping-node'))?.lease ?? '');
    await expect(stop()).resolves.toBe('stopped');
  });

  it('keeps waiting when a request fails because the node that serves it is stopping', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    jest.spyOn(LeaseRenewer.prototype, 'acquire').mockRejectedValueOnce(new MetaError('CLOSED', 'The node is closed.'));
    await expect(stop()).rejects.toThrow('waiting: the metadata is unavailable');
  });

  it('waits while the replication factor is being lowered', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    await put(JOURNAL_KEYS.policy, { replicationFactor: 1 });
    await expect(stop()).rejects.toThrow(/^waiting: .*lowered to 1/);
  });

  it('takes no lock on a single node', async () => {
    for (const key of ['nodes/2', 'nodes/3']) await meta.client.delete({ key });
    expect([await stop(1), await stop(1)]).toEqual(['stopped', 'stopped']);
  });

  it.each([
    [1, 'members add'],
    [2, 'set-replication-factor 3'],
  ])('refuses at once if node %i can never stop, and advises %s', async (node, remedy) => {
    await journal({ live: [1, 2, 3], shards: [[2]] });
    await expect(stop(node)).rejects.toMatchObject({ code: 'NOT_SAFE', message: expect.stringContaining(remedy) });
  });

  it('lets the Debian package restart after a permanent refusal, but after no other error', async () => {
    await journal({ live: [1, 2, 3], shards: [[2]] });
    const refusal = await stop().catch((error: Error) => error.message);
    const postinst = await readFile(new URL('../../../packaging/debian/postinst', import.meta.url), 'utf8');
    const script = `${postinst.slice(0, postinst.indexOf('case "$1"')).replace('@SETUP@', '')}
      may_restart() { true; }
      runuser() { [ -z "$ERROR" ] || { echo "$ERROR" >&2; false; }; }
      systemctl() { printf %s "$1"; }
      restart`;
    const actionAfter = (ERROR: string) =>
      spawnSync('/bin/sh', ['-c', script], { env: { ERROR }, encoding: 'utf8' }).stdout;
    const errors = ['', refusal, `still not safe after 10 minutes: ${refusal}`, 'cannot connect'];
    expect(errors.map(actionAfter)).toEqual(['restart', 'restart', '', '']);
  });

  it('waits for the other broker to return from its own safe stop', async () => {
    await register([1], ['meta']);
    await stop(3);
    for (const key of ['nodes/3', 'stopping-node']) await meta.client.delete({ key });
    await expect(stop(2)).rejects.toThrow('waiting: without node 2, no broker accepts clients. Start node 3');
  });

  it('waits while a replica is on a node that is offline', async () => {
    await journal({ live: [1, 2], shards: [[1, 2, 3]] });
    await expect(stop()).rejects.toThrow(/^waiting: without node 2, .* lack of replicas/);
  });

  it.each([[[1]], [[1, 2]]])(
    'is not misled by a complete shard that was created on the nodes %j only',
    async (older) => {
      await journal({ live: [1, 2], shards: [older, [1, 2, 3]] });
      await expect(stop()).rejects.toThrow(/^waiting: without node 2, .* lack of replicas/);
    },
  );
});

/** With `--json`, progress goes to standard error, where `stopAt` interrupts the command. */
const type = (line: string, { stopAt = /does not respond:/, input = '' } = {}) =>
  runCommand(
    [...line.split(' '), '--json', '--data-path', loaded.config.data_path, '--set', `meta.peers.1=${address}`],
    {
      onRemark: interruptAt(stopAt),
      isTerminal: input !== '',
      input,
    },
  );
const lastChange = async () => (await new AuditLog(meta.client, systemClock).newest(1))[0]?.what;

describe('DELETE /nodes/{nodeId}', () => {
  const remove = () => runOperation(removeNode, { nodeId: 3 }, operationContext());
  beforeEach(() => register([1, 2]));

  it('rejects a node that responds', async () => {
    await journal({ live: [1, 2], shards: [] });
    const record = { nodeId: 3, incarnation: 'a', roles: ['broker'], version: '1', startedAt: '' };
    await put('nodes/3', { ...record, addresses: { grpc: address } });
    await expect(remove()).rejects.toThrow('Node 3 is running: stop it');
  });

  it('does not drain a node that is unregistered, but still live in the journal', async () => {
    await journal({ live: [1, 2, 3], shards: [] });
    await expect(remove()).rejects.toMatchObject({ code: 'NODE_STILL_REGISTERED' });
    expect(await listJournalNodes(meta.client)).toMatchObject(Array(3).fill({ mode: 'serves' }));
  });

  it('shows the loss, as `nodes delete` does, and changes nothing unless it is confirmed', async () => {
    await journal({ live: [1, 2], shards: [[3], [1, 2, 3]] });
    const unsafe = /1 shard are unavailable.*--force/;
    for (const flag of ['', ' --dry-run'])
      await expect(type(`nodes delete 3${flag}`)).rejects.toMatchObject({
        code: 'NOT_SAFE',
        message: expect.stringMatching(unsafe),
      });
    for (const operation of [removeNode, removeJournalNode])
      for (const call of [runOperation, previewOperation])
        await expect(call(operation as Operation, { nodeId: 3 }, operationContext())).rejects.toMatchObject({
          details: { unsafe: expect.any(String), hint: expect.stringContaining('force') },
          message: expect.stringContaining('1 shard are unavailable'),
        });
    expect(await previewOperation(removeNode, { nodeId: 3, force: true }, operationContext())).toMatchObject({
      message: expect.stringContaining('2 segment replicas'),
      warnings: [expect.stringContaining('only replica of 1 shard')],
    });
    await expect(type('nodes delete 3 --force', { input: 'y\n', stopAt: /would/ })).rejects.toThrow(/1 shard/);
    await expect(type('nodes delete 3 --force', { input: 'n\n' })).rejects.toThrow('not confirmed');
    expect(await listJournalNodes(meta.client)).toMatchObject(Array(3).fill({ mode: 'serves' }));
  });

  it('is audited if it is interrupted, and succeeds only when the replicas of the node were rebuilt', async () => {
    await journal({ live: [1, 2], shards: [[1, 2, 3]] });
    expect(await remove()).toMatchObject({ done: false, replicasLeftToMove: 1 });
    expect(await lastChange()).toBe('drained the journal of node 3, to remove that node');
    expect(await readDecommission(meta.client, 3)).toBe('removed'); // it cannot start again
    await journal({ live: [1, 2], shards: [[1, 2]] });
    await remove();
    expect((await listJournalNodes(meta.client)).map(({ node }) => node)).toEqual([1, 2]);
    await expect(remove()).rejects.toThrow('Node 3 not found');
    await expect(previewOperation(removeNode, { nodeId: 3 }, operationContext())).rejects.toThrow(/node 3 not found/i);
  });
});

describe('nodes delete', () => {
  const nodesLeft = async () => (await listJournalNodes(meta.client)).map(({ node }) => node);
  beforeEach(() => register([1, 2]));

  it('waits for the replicas of a dead node, and can be interrupted and repeated', async () => {
    await journal({ live: [1, 2], shards: [[1, 2, 3]] });
    const closedOn = (nodes: number[]) =>
      put(JOURNAL_KEYS.segment(0, 0), {
        epoch: 0,
        state: 'closed',
        base: 0,
        end: 1,
        bytes: 1,
        digest: 0,
        generation: 0,
        replicas: nodes.map((node) => ({ node, incarnation: `${node}` })),
      });
    await closedOn([1, 3]);
    await expect(type('nodes delete 3', { stopAt: /left/ })).rejects.toThrow('node 3: 1 segment left');
    expect([await lastChange(), await nodesLeft()]).toEqual(['started to decommission node 3', [1, 2, 3]]);
    expect(await readDecommission(meta.client, 3)).toBe('removed');
    await type('journal serve 3');
    expect(await readDecommission(meta.client, 3)).toBeUndefined();
    await closedOn([1, 2, 3]);
    for (const _ of [1, 2])
      expect(JSON.parse((await type('nodes delete 3')).lines.join())).toMatchObject({ done: true });
    expect(await nodesLeft()).toEqual([1, 2]);
  });

  it.each<[string, () => Promise<object>]>([
    ['the command', () => type('nodes delete 3 --force')],
    ['DELETE /nodes', () => runOperation(removeNode, { nodeId: 3, force: true }, operationContext())],
    ['DELETE /journal/nodes', () => runOperation(removeJournalNode, { nodeId: 3, force: true }, operationContext())],
  ])('%s gives up the only replica by force, and says so', async (_, remove) => {
    await journal({ live: [1, 2], shards: [[3]] });
    expect(JSON.stringify(await remove())).toContain('Messages of 1 shard were lost');
    expect(await nodesLeft()).toEqual([1, 2]);
  });

  it('keeps a running node while the node that must replace its replicas is offline', async () => {
    await register([4]);
    await put(JOURNAL_KEYS.node(4), { incarnation: '4' });
    await journal({ live: [1, 2, 4], shards: [[1, 2, 4]] });
    await expect(type('nodes delete 4', { stopAt: /left/ })).rejects.toThrow(
      /1 segment left.*node 3, which is offline/,
    );
  });

  it('keeps a broker whose clients the others would refuse for lack of memory', async () => {
    nodeState = nodeStateText({ acceptsClients: false, memoryPressure: 'critical' });
    await expect(type('nodes delete 2')).rejects.toThrow(/no broker accepts clients. Memory is too low/);
  });

  it('refuses an unknown node and the only voter, even by force', async () => {
    await expect(type('nodes delete 33 --force')).rejects.toThrow('node 33 not found');
    await expect(type('nodes delete 1 --force')).rejects.toThrow('only voter');
  });
});

it('journal shards lists the writer and the replicas of each shard', async () => {
  await register([1, 2]);
  await journal({ live: [1, 2], shards: [[2], [1, 2, 3]] });
  expect(JSON.parse((await type('journal shards')).lines.join())).toMatchObject([
    { writerNodeId: 2, replicaNodeIds: [2], unavailableReplicaNodeIds: [], underReplicatedSegments: 0 },
    { replicaNodeIds: [1, 2, 3], unavailableReplicaNodeIds: [3], segmentCount: 1, underReplicatedSegments: 1 },
  ]);
});

describe('journal drain', () => {
  it.each([
    ['1', [1, 2, 3], [1, 2, 3], 0, 'Node 1 is draining. Stop it when'],
    ['3', [1, 2], [1, 2, 3], 0, 'Node 3 is offline: its data is being replicated'],
    ['1', [1, 2, 3], [1], 1, 'cannot proceed: 1 shard has its only replica on node 1'],
    ['1 --allow-pending', [1, 2, 3], [1], 1, 'cannot proceed'],
    ['1', [1], [1, 2, 3], 1, 'no other node can take its data'],
    ['1 --allow-pending', [1], [1, 2, 3], 0, 'the drain starts when one joins'],
  ])('%s, with the live nodes %j and replicas on %j, exits with %i', async (args, live, replicas, exitCode, text) => {
    await journal({ live, shards: [replicas] });
    expect(await type(`journal drain ${args}`)).toMatchObject({ exitCode, lines: [expect.stringContaining(text)] });
    expect(await lastChange()).toBe(`started to drain the journal of node ${args[0]}`);
  });
});

it('journal serve refuses a running node that runs no journal', async () => {
  await journal({ live: [2, 3], shards: [] });
  const mode = async () => (await listJournalNodes(meta.client))[0]?.mode;
  await type('journal drain 1');
  await register([1], ['meta']);
  await expect(type('journal serve 1')).rejects.toThrow('runs no journal');
  expect(await mode()).toBe('drains');
  await register([1], ['meta', 'journal']);
  await type('journal serve 1');
  expect(await mode()).toBe('serves');
});

it.each([
  [[1, 2], true],
  [[], false],
])('with the live nodes %j, journal nodes calls node 3 replicated elsewhere: %s', async (live, expected) => {
  await journal({ live, shards: [[1, 2, 3]] });
  expect(JSON.parse((await type('journal nodes --json')).lines.join(''))[2].fullyReplicatedOnOtherNodes).toBe(expected);
});

it('a command whose audit entry fails prints its result and one warning', async () => {
  await journal({ live: [1, 2, 3], shards: [] });
  for (const line of ['tokens add deploy --role view', 'tokens delete deploy', 'journal serve 1']) {
    jest.spyOn(AuditLog.prototype, 'add').mockRejectedValueOnce(new MetaError('NO_SPACE', 'disk full'));
    const { exitCode, lines, remarks } = await type(line);
    expect([exitCode, lines.length]).toEqual([0, 1]);
    expect(remarks.filter((one) => one.includes('audit'))).toEqual([
      'warning: the change is not in the audit log: disk full',
    ]);
  }
});

describe('members', () => {
  it('lists the leader and the quorum', async () => {
    expect(JSON.parse((await type('members list')).lines.join())).toMatchObject({
      leaderNodeId: 1,
      quorum: { available: true, voterCount: 1, toleratedVoterFailures: 0 },
      items: [{ nodeId: 1, address, role: 'leader', status: 'healthy' }],
    });
  });

  it('adds, readdresses and removes a learner, but never the last voter', async () => {
    await expect(type('members add 4 node4')).rejects.toThrow('must be host:port');
    await expect(type('members add 4 0.0.0.0:1228')).rejects.toThrow('cannot connect');
    await expect(type(`members add 4 ${address}`)).rejects.toThrow('is the address of node 1');
    await type('members add 4 127.0.0.1:1');
    await type('members update 4 127.0.0.1:2');
    expect(meta.status().membership).toMatchObject({ voters: [1], learners: [4] });
    expect(meta.status().membership.addresses).toContainEqual({ node: 4, address: '127.0.0.1:2' });
    await expect(type('members update 1 127.0.0.1:3')).rejects.toThrow('does not respond at 127.0.0.1:3');
    await expect(type('members transfer-leadership 4')).rejects.toThrow('is a learner');
    await expect(type('members remove 1')).rejects.toMatchObject({
      code: 'NOT_SAFE',
      message: expect.stringContaining('only voter'),
    });
    await expect(type('members remove 4', { input: 'n\n' })).rejects.toThrow('not confirmed');
    await type('members remove 4');
    await expect(type('members add 4 127.0.0.1:1')).rejects.toThrow('was removed from this cluster');
  });

  it('explains that an external etcd has its own members', async () => {
    const etcd = ['--set', 'meta.backend=etcd', '--set', 'meta.etcd.endpoints=127.0.0.1:1'];
    await expect(runCommand(['members', 'remove', '1', ...etcd])).rejects.toThrow('external etcd');
    expect(await runCommand(['members', 'list', ...etcd])).toMatchObject({
      exitCode: 64,
      lines: [expect.stringContaining('external etcd')],
    });
  });

  it('saves a private snapshot that `meta restore` accepts', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-snapshot-'));
    opened.push(() => rm(directory, { recursive: true, force: true }));
    const file = join(directory, 'metadata.snapshot');
    await type(`meta snapshot --to ${file}`);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const restored = await runCommand(['meta', 'restore', '--from', file, '--data-path', join(directory, 'new')]);
    expect(restored.lines).toContainEqual(expect.stringMatching(/^done: \d+ keys/));
  });
});
