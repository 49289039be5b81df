// A cluster of built servers grows, has its nodes replaced, and shrinks to one node.

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { connectMeta } from '@robustmq/meta-raft/client';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD, received } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { freePort, PLAINTEXT, runCommand, SECRET, type ServerOptions, ServerProcess } from '../src/server-process.js';

let directory = '';
const running = new Map<number, ServerProcess>();
const addresses = new Map<number, string>();

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-replaced-'));
  for (const node of [1, 2, 3, 4, 5]) addresses.set(node, `127.0.0.1:${await freePort()}`);
});

afterEach(async () => {
  await cleanUp();
  await Promise.all([...running.values()].map((server) => server.end('SIGKILL')));
  running.clear();
  await rm(directory, { recursive: true, force: true });
});

const addressOf = (node: number) => addresses.get(node) ?? '';
const settingsOf = (node: number, peers: readonly number[]) => ({
  node_id: String(node),
  'grpc.bind': addressOf(node),
  ...PLAINTEXT,
  ...Object.fromEntries(peers.map((peer) => [`meta.peers.${peer}`, addressOf(peer)])),
});

function start(node: number, peers: readonly number[], options: ServerOptions = {}): ServerProcess {
  const set = { ...settingsOf(node, peers), ...options.set };
  const server = new ServerProcess({ dataPath: join(directory, String(node)), ...options, set });
  running.set(node, server);
  return server;
}

async function etcdctl(node: number, ...args: readonly string[]): Promise<void> {
  const env = { ...process.env, ETCDCTL_API: '3' };
  await promisify(execFile)('etcdctl', [`--endpoints=${addressOf(node)}`, `--user=any:${SECRET}`, ...args], { env });
}

/** Adds a metadata-only node, and resolves when it is a voter. */
async function joinMetadata(node: number, others: readonly number[]): Promise<void> {
  const joined = start(node, [...others, node], { app: 'meta-only', set: { 'meta.join': 'true' } });
  await joined.waitFor(({ msg }) => msg === 'this node is a voting member now');
}

async function replaceLost(lost: number, by: number, others: readonly number[]): Promise<void> {
  await running.get(lost)?.end('SIGKILL');
  await etcdctl(others[0] ?? 0, 'member', 'remove', String(lost));
  await joinMetadata(by, others);
}

/** Only the leader accepts the request. A transfer fails after an election timeout, but may still take effect. */
const lead = (node: number, members: readonly number[]) =>
  eventually(() => Promise.any([...members, node].map((member) => etcdctl(member, 'move-leader', String(node)))));

it('nodes join and replace others while the metadata leader is a node that joined later itself', async () => {
  await start(1, [1], { app: 'meta-only' }).ready();
  const meta = connectMeta({ endpoints: [addressOf(1)], secret: SECRET });
  cleanups.push(() => meta.close());
  // The first message to a joining node carries 256 KiB of the log, which must end before the entry that added the
  // leader.
  for (let i = 0; i < 16; i++) await meta.put(`history/${i}`, Buffer.alloc(100_000, 'x'));
  await joinMetadata(2, [1]);
  await lead(2, [1]);
  await joinMetadata(3, [1, 2]);
  await replaceLost(3, 4, [1, 2]);
  await lead(4, [1, 2]);
  await replaceLost(2, 5, [1, 4]);
  expect((await meta.range({ prefix: 'history/' })).count).toBe(16);
}, 300_000);

it('three nodes shrink to one, and every message is acknowledged', async () => {
  const all = [1, 2, 3];
  const [first] = await Promise.all(all.map((node) => start(node, all).ready()));
  const url = `mqtt://${first?.mqtt}`;
  const dashboard = await connect(url, DASHBOARD);
  await dashboard.subscribeAsync('plant/#', { qos: 1 });
  const { until } = received(dashboard);
  const feed = await connect(url, { clientId: 'feed', reconnectPeriod: 0 });
  const sent: string[] = [];
  const publish = async (when: string) => {
    for (let i = 0; i < 20; i++) {
      sent.push(`${when} ${i}`);
      await feed.publishAsync('plant/press', `${when} ${i}`, { qos: 1 });
    }
  };
  await publish('of three');
  await running.get(3)?.end();
  await etcdctl(1, 'member', 'remove', '3');
  await publish('of two');
  // Only `nodes delete` gives up a disk, so that node 1 may acknowledge alone.
  const typed = ['--data-path', join(directory, '1')];
  for (const node of ['3', '2'])
    expect(await runCommand(['nodes', 'delete', node, '--yes', ...typed])).toMatchObject({ code: 0 });
  await running.get(2)?.exited; // it ends by itself
  await publish('alone');
  expect(await until((got) => got.length === sent.length)).toEqual(sent);
  expect((await runCommand(['journal', 'nodes', ...typed])).stdout).toMatch(/^node 1 is active: .*\n$/);
}, 300_000);

it('the member with the only replica leaves only by force, and its messages can then be recovered', async () => {
  const set = { 'journal.replication_factor': '1' };
  const ready = await Promise.all([1, 2].map((node) => start(node, [1, 2], { set }).ready()));
  const type = (node: number, line: string) =>
    runCommand([...line.split(' '), '--data-path', join(directory, String(node))]);
  const [one, two] = JSON.parse((await type(1, 'journal nodes --json')).stdout);
  const [staying, leaving] = one.shardsLedCount > two.shardsLedCount ? [2, 1] : [1, 2];
  const url = `mqtt://${ready[staying - 1]?.mqtt}`;
  const feed = await connect(url, { clientId: 'feed', reconnectPeriod: 0 });
  const offline = await connect(url, DASHBOARD);
  await offline.subscribeAsync('plant/#', { qos: 1 });
  await offline.endAsync();
  await feed.publishAsync('plant/press', 'queued', { qos: 1 });

  const refusal = { code: 1, stderr: expect.stringContaining('journal set-replication-factor 2') };
  expect(await type(leaving, 'stop --when-safe')).toMatchObject(refusal);
  expect(await type(staying, `members remove ${leaving}`)).toMatchObject(refusal);
  expect(await type(staying, `members remove ${leaving} --force`)).toMatchObject({ code: 0 });
  await running.get(leaving)?.exited;
  await running.get(staying)?.waitFor(({ msg }) => msg.includes('are unavailable for lack of replicas'));

  await start(leaving, [staying], { set: { ...set, roles: 'journal,broker', advertise_host: '127.0.0.1' } }).ready();
  for (const line of ['journal set-replication-factor 2', `nodes delete ${leaving}`])
    expect(await type(staying, line)).toEqual(expect.objectContaining({ code: 0 }));
  await running.get(leaving)?.exited;
  const back = mqtt.connect(url, DASHBOARD);
  cleanups.push(() => back.endAsync(true));
  expect(await received(back).until((got) => got.length > 0)).toEqual(['queued']);
}, 300_000);
