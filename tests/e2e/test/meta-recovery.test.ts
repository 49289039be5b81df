// Forming and recovering a metadata cluster with the built servers: --bootstrap, and meta repair after the permanent
// loss of two nodes out of three.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { connectMeta, type MetaClient } from '@robustmq/meta-raft/client';
import { CLUSTER_ACCESS, freePort, runCommand, ServerProcess } from '../src/server-process.js';

let directory = '';
const running: ServerProcess[] = [];
const clients: MetaClient[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-recovery-'));
});

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
  await rm(directory, { recursive: true, force: true });
});

const pathOf = (node: number) => join(directory, String(node));

function start(node: number, set: Readonly<Record<string, string>>, args: readonly string[] = []): ServerProcess {
  const server = new ServerProcess({
    app: 'meta-only',
    dataPath: pathOf(node),
    set: { node_id: String(node), ...set },
    args,
  });
  running.push(server);
  return server;
}

function clientOf(endpoint: string): MetaClient {
  const client = connectMeta({ endpoints: [endpoint], ...CLUSTER_ACCESS });
  clients.push(client);
  return client;
}

describe('start --bootstrap', () => {
  it('forms a single-node cluster at once and explains how others join; without it a node waits', async () => {
    const endpoints = (await Promise.all([1, 2].map(() => freePort()))).map((port) => `127.0.0.1:${port}`);
    const [first = '', second = ''] = endpoints;
    const peers = { 'meta.peers.1': first, 'meta.peers.2': second };
    const waiting = start(1, { ...peers, 'grpc.bind': first });
    const said = await waiting.waitFor(({ msg }) => msg.startsWith('waiting for all founders'));
    expect(said['waitingFor']).toBe('node 2 (not reached yet)');
    await waiting.end();

    const alone = start(1, { ...peers, 'grpc.bind': first }, ['--bootstrap']);
    await alone.ready();
    await clientOf(first).put('kept', Buffer.from('x'));
    const other = start(2, { ...peers, 'grpc.bind': second });
    expect((await other.exited).code).not.toBe(0);
    expect(other.transcript()).toContain('meta.join = true');
    await start(2, { ...peers, 'grpc.bind': second, 'meta.join': 'true' }).ready();
    expect(await clientOf(second).get('kept')).toMatchObject({ value: Buffer.from('x') });
  }, 60_000);
});

describe('meta repair', () => {
  it('lets a surviving node serve again with all its data, and accept a new node', async () => {
    const endpoints = (await Promise.all([1, 2, 3, 4].map(() => freePort()))).map((port) => `127.0.0.1:${port}`);
    const [first = '', second = '', , fourth = ''] = endpoints;
    const peers = Object.fromEntries(endpoints.slice(0, 3).map((endpoint, i) => [`meta.peers.${i + 1}`, endpoint]));
    const nodes = [1, 2, 3].map((id) => start(id, { ...peers, 'grpc.bind': endpoints[id - 1] ?? '' }));
    await Promise.all(nodes.map((node) => node.ready()));
    const survivor = clientOf(second);
    await survivor.put('kept', Buffer.from('x'));
    // The other two nodes form a quorum, so node 2 may lag.
    while ((await survivor.get('kept', { consistency: 'serializable' })) === undefined);

    const flags = ['--data-path', pathOf(2), '--set', 'node_id=2'];
    const busy = await runCommand(['meta', 'repair', ...flags], { app: 'meta-only' });
    expect(busy).toMatchObject({ code: 69, stderr: expect.stringContaining('Stop the node first') });

    await Promise.all([nodes[0]?.end('SIGKILL'), nodes[2]?.end('SIGKILL'), nodes[1]?.end('SIGKILL')]);
    const plan = await runCommand(['meta', 'repair', ...flags], { app: 'meta-only' });
    expect(plan).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/declared lost: 1, 3[\s\S]*nothing was changed/),
    });
    const done = await runCommand(['meta', 'repair', ...flags, '--confirm'], { app: 'meta-only' });
    expect(done).toMatchObject({ code: 0, stdout: expect.stringContaining('are backed up in') });

    await start(2, { ...peers, 'grpc.bind': second }).ready();
    expect(await clientOf(second).get('kept')).toMatchObject({ value: Buffer.from('x') });
    const joining = { 'meta.peers.2': second, 'meta.peers.4': fourth, 'meta.join': 'true', 'grpc.bind': fourth };
    await start(4, joining).ready();
    expect(await clientOf(fourth).get('kept')).toMatchObject({ value: Buffer.from('x') });

    // One of the lost nodes returns. It exits and reports why.
    const back = start(1, { ...peers, 'grpc.bind': first });
    expect((await back.exited).code).not.toBe(0);
    expect(back.transcript()).toContain('was removed from the cluster');
  }, 90_000);
});
