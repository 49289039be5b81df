// Runs the commands of docs/recovery.md on the built server.

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { connectMeta } from '@robustmq/meta-raft/client';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD } from '../src/clients.js';
import { CLUSTER_ACCESS, freePort, PRECOMPILED, repositoryRoot, SECRET, ServerProcess } from '../src/server-process.js';

const MESSAGES = 2_000;

let directory = '';
let ports: ReadonlyMap<number, { readonly grpc: string; readonly mqtt: string }>;
const running = new Map<number, ServerProcess>();

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-saved-'));
  const address = async () => `127.0.0.1:${await freePort()}`;
  ports = new Map(
    await Promise.all(
      [1, 2, 3, 4, 5].map(async (node) => [node, { grpc: await address(), mqtt: await address() }] as const),
    ),
  );
});

afterEach(async () => {
  await cleanUp();
  await Promise.all([...running.values()].map((server) => server.end('SIGKILL')));
  running.clear();
  await rm(directory, { recursive: true, force: true });
});

const pathOf = (node: number) => join(directory, String(node));
const urlOf = (node: number) => `mqtt://${ports.get(node)?.mqtt}`;

function settingsOf(node: number, peers: readonly number[]): Readonly<Record<string, string>> {
  return {
    node_id: String(node),
    'grpc.bind': ports.get(node)?.grpc ?? '',
    'mqtt.listeners.tcp.bind': ports.get(node)?.mqtt ?? '',
    ...Object.fromEntries(peers.map((peer) => [`meta.peers.${peer}`, ports.get(peer)?.grpc ?? ''])),
  };
}

function start(node: number, peers: readonly number[], more: Readonly<Record<string, string>> = {}): ServerProcess {
  const server = new ServerProcess({ dataPath: pathOf(node), set: { ...settingsOf(node, peers), ...more } });
  running.set(node, server);
  return server;
}

async function lose(node: number): Promise<void> {
  await running.get(node)?.end('SIGKILL');
  running.delete(node);
  await rm(pathOf(node), { recursive: true, force: true });
}

const GUIDE = ['docs/recovery.md', 'docs/reference/recovery.md']
  .map((page) => readFileSync(join(repositoryRoot, page), 'utf8'))
  .join('\n');

/**
 * Runs a command of the guide on a node, with that node's file, address and paths. In the guide, nodes 2 and 3 are
 * lost.
 */
async function type(line: string, node: number, peers: readonly number[]) {
  expect(GUIDE).toMatch(new RegExp(`^ *${line.replace(/[.+]/g, '\\$&')}( +#.*)?$`, 'm'));
  const file = join(directory, `${node}.toml`);
  const { node_id, ...texts } = settingsOf(node, peers);
  const settings = Object.entries({ ...texts, data_path: pathOf(node), 'grpc.secret': SECRET }).map(
    ([key, value]) => `${key} = "${value}"`,
  );
  await writeFile(file, [`node_id = ${node_id}`, ...settings, ''].join('\n'));
  const typed = line
    .replace('metadata.snapshot', join(directory, 'metadata.snapshot'))
    .replace('/mnt/node2', pathOf(2));
  const bin = join(repositoryRoot, 'apps/robust-server/dist/bin');
  const env = { ...process.env, ...PRECOMPILED.command, ROBUSTMQ_CONFIG: file, PATH: `${bin}:${process.env['PATH']}` };
  return await new Promise<{ readonly code: unknown; readonly stdout: string; readonly stderr: string }>((resolve) => {
    execFile('sh', ['-c', typed], { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

/** Resolves with the node that serves MQTT; the others stand by. */
function serving(nodes: readonly number[]): Promise<number> {
  return Promise.any(
    nodes.map(
      async (node) =>
        running
          .get(node)
          ?.ready()
          .then(() => node) ?? Promise.reject(),
    ),
  );
}

/** Publishes all payloads concurrently, and waits for the acknowledgements. */
async function publish(node: number, payloads: readonly (number | string)[]): Promise<void> {
  const feed = await connect(urlOf(node), { clientId: 'feed', reconnectPeriod: 0 });
  await Promise.all(payloads.map((payload) => feed.publishAsync('plant/press', String(payload), { qos: 1 })));
  await feed.endAsync();
}

/** Waits until `replica` has every message published so far. A quorum acknowledges, so any one replica may lag. */
async function untilStoredOn(replica: number, activeNode: number): Promise<void> {
  const marker = 'the last message';
  await publish(activeNode, [marker]);
  const journal = join(pathOf(replica), 'journal');
  for (;;) {
    const names = (await readdir(journal, { recursive: true })).filter((name) => /\.(wal|log)$/.test(name));
    // The node may delete a file in the meantime.
    const files = await Promise.all(names.map((name) => readFile(join(journal, name)).catch(() => '')));
    if (files.some((bytes) => bytes.includes(marker))) return;
  }
}

/** Receives the queued messages of a session until all have arrived. */
async function fetchWaiting(node: number, payloads: readonly number[]): Promise<void> {
  const missing = new Set(payloads.map(String));
  const client = mqtt.connect(urlOf(node), DASHBOARD);
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  await new Promise<void>((resolve) => {
    client.on('message', (_topic, payload) => {
      missing.delete(payload.toString());
      if (missing.size === 0) resolve();
    });
  });
  await client.endAsync();
}

/** Resolves when every segment, including open ones, has this many replicas. */
async function copied(node: number, copies: number): Promise<void> {
  const meta = connectMeta({ endpoints: [ports.get(node)?.grpc ?? ''], ...CLUSTER_ACCESS });
  cleanups.push(() => meta.close());
  const isCopied = async () => {
    const { kvs } = await meta.range({ prefix: 'journal/segments/' });
    const counts = kvs.map(({ value }) => JSON.parse(value.toString()).replicas.length);
    return counts.every((count) => count >= copies || count === 0); // lost segments have no replicas
  };
  const { revision } = await meta.range({ prefix: 'journal/segments/' });
  if (await isCopied()) return;
  for await (const _change of meta.watch({ prefix: 'journal/segments/' }, { fromRevision: revision + 1 }))
    if (await isCopied()) return;
}

const numbers = (from: number, count: number) => Array.from({ length: count }, (_, i) => from + i);

const RECOVER = 'robust-server recover';
const THREE = [1, 2, 3];

/** Starts three nodes with an offline session, and resolves with the active node. */
async function startThree(): Promise<number> {
  for (const node of THREE) start(node, THREE);
  const first = await serving(THREE);
  const dashboard = await connect(urlOf(first), DASHBOARD);
  await dashboard.subscribeAsync('plant/#', { qos: 1 });
  await dashboard.endAsync();
  return first;
}

describe('when a majority of nodes is lost', () => {
  it('one command restores MQTT with the remaining data; new nodes get replicas, and then any one node may fail', async () => {
    const first = await startThree();
    await publish(first, numbers(0, MESSAGES));
    await untilStoredOn(1, first);
    await Promise.all([lose(2), lose(3)]);

    const looked = await type(RECOVER, 1, THREE);
    expect(looked).toMatchObject({ code: 0, stdout: expect.stringContaining('nothing was changed') });
    expect(looked.stdout).toContain('no record is known to be stored only on the lost nodes');
    expect(await type(`${RECOVER} --lost 2,3`, 1, THREE)).toMatchObject({ code: 0, stderr: '' });
    let isAnew = false;
    await running.get(1)?.waitFor(({ msg }) => {
      isAnew ||= msg.startsWith('this node is restarting to recover');
      return isAnew && msg === 'ready';
    });
    await fetchWaiting(1, numbers(0, MESSAGES));

    const joined = [4, 5].map((node) => start(node, [1, node], { 'meta.join': 'true' }));
    await Promise.all(joined.map((node) => node.waitFor(({ msg }) => msg === 'this node is a voting member now')));
    await copied(1, 3);
    const nodes = await type('robust-server journal nodes', 1, THREE);
    expect(nodes.stdout).toMatch(/node 1 is active[\s\S]*node 4 is active[\s\S]*node 5 is active/);
    await publish(1, numbers(MESSAGES, 500));
    await lose(1);
    const next = await serving([4, 5]);
    await fetchWaiting(next, numbers(MESSAGES, 500));
    await publish(next, [0]);
  }, 300_000);

  it('a stopped node recovers too, also after meta repair; a lost node that returns is rejected', async () => {
    const first = await startThree();
    await publish(first, numbers(0, 100));
    await untilStoredOn(1, first);
    const alive = await type(`${RECOVER} --lost 2,3`, 1, THREE);
    expect(alive).toMatchObject({ code: 64, stderr: expect.stringContaining('is reachable at') });
    await Promise.all(THREE.map((node) => running.get(node)?.end('SIGKILL')));

    const repair = 'robust-server meta repair';
    expect((await type(repair, 1, THREE)).stdout).toContain('nothing was changed');
    expect((await type(`${repair} --confirm`, 1, THREE)).stdout).toContain('done');
    expect((await type(`${RECOVER} --lost 2,3`, 1, THREE)).stdout).toContain('done; start this node');
    await start(1, THREE).ready();
    await fetchWaiting(1, numbers(0, 100));
    const back = start(2, THREE);
    expect((await back.exited).code).not.toBe(0);
    expect(back.transcript()).toContain('was removed from the cluster');
  }, 180_000);
});

describe('a single node', () => {
  it('is joined by two others and restarts as a member, and then any one node may fail', async () => {
    const first = start(1, [1]);
    await first.ready();
    const dashboard = await connect(urlOf(1), DASHBOARD);
    await dashboard.subscribeAsync('plant/#', { qos: 1 });
    await dashboard.endAsync();
    await publish(1, numbers(0, MESSAGES));
    const joined = [2, 3].map((node) => start(node, THREE, { 'meta.join': 'true' }));
    const said = ['this node is a voting member now', 'node 1 is the only active broker'];
    await Promise.all(joined.flatMap((node) => said.map((line) => node.waitFor(({ msg }) => msg.startsWith(line)))));
    await first.end();
    await start(1, THREE).ready();
    await copied(1, 3);
    await lose(1);
    await fetchWaiting(await serving([2, 3]), numbers(0, MESSAGES));
  }, 180_000);
});

describe('when all nodes are lost', () => {
  it('a new node has the contents of the snapshot, and every message that remains in a journal', async () => {
    const first = await startThree();
    await publish(first, numbers(0, 100));
    expect(await type('robust-server meta snapshot --to metadata.snapshot', 1, THREE)).toMatchObject({
      code: 0,
    });
    await publish(first, numbers(100, 100));
    await untilStoredOn(2, first);
    await Promise.all(THREE.map((node) => running.get(node)?.end('SIGKILL')));

    const restore = 'robust-server restore --from metadata.snapshot --journal /mnt/node2/journal';
    expect(await type(restore, 4, [4])).toMatchObject({
      code: 0,
      stderr: '',
      stdout: expect.stringContaining('done: node 4 is now a single-node cluster'),
    });
    await start(4, [4]).ready();
    await fetchWaiting(4, numbers(0, 200));
    await publish(4, numbers(200, 100));
    await fetchWaiting(4, numbers(200, 100));
    await start(5, [4, 5], { 'meta.join': 'true' }).ready(); // it serves together with node 4
    await copied(4, 2);
  }, 180_000);
});
