// A standby broker reports its state, and brokers follow the metadata to new nodes. Uses the built servers.

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { fetchAsAdmin } from '../src/node-report.js';
import { freePort, PLAINTEXT, runCommand, SECRET, type ServerOptions, ServerProcess } from '../src/server-process.js';

const run = promisify(execFile);
let directory = '';
const running: ServerProcess[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-members-'));
});

afterEach(async () => {
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
  await rm(directory, { recursive: true, force: true });
});

function start(node: number, options: ServerOptions): ServerProcess {
  const server = new ServerProcess({
    dataPath: join(directory, String(node)),
    ...options,
    set: { node_id: String(node), ...PLAINTEXT, ...options.set },
  });
  running.push(server);
  return server;
}

describe('a standby broker', () => {
  it('names the active broker and is healthy, but receives no clients', async () => {
    const grpc = `127.0.0.1:${await freePort()}`;
    const http = `127.0.0.1:${await freePort()}`;
    start(1, { set: { roles: 'meta,journal', 'grpc.bind': grpc } });
    const set = { 'meta.peers.1': grpc, 'mqtt.cluster.brokers': 'one' };
    await start(2, { app: 'broker-only', set }).ready();
    const second = start(3, { app: 'broker-only', set: { ...set, 'http.bind': http } });
    await second.waitFor(({ msg }) => msg.includes('is on standby'));

    const ask = async (path: string) => {
      const response = await fetchAsAdmin(join(directory, '3'), `http://${http}${path}`);
      return { code: response.status, body: await response.json() };
    };
    const waitsFor = expect.stringContaining('node 2 is the active broker');
    expect(await ask('/health/ready')).toMatchObject({ code: 503, body: { status: 'standing by', waitsFor } });
    expect(await ask('/health/node')).toMatchObject({ code: 200, body: { status: 'standing by', waitsFor } });
    expect(await ask('/status')).toMatchObject({
      code: 200,
      body: { activity: expect.stringMatching(/^standing by: node 2/) },
    });
    const settings = Object.entries({ 'http.bind': http, 'meta.peers.1': grpc, ...PLAINTEXT });
    const flags = settings.flatMap((pair) => ['--set', pair.join('=')]);
    const status = await runCommand(['status', ...flags], { app: 'broker-only' });
    expect(status).toMatchObject({ code: 0, stdout: expect.stringContaining('standing by: node 2') });
  }, 90_000);
});

describe('a broker whose metadata nodes are replaced one by one', () => {
  it('keeps working, also after a restart, when none of its configured nodes remains', async () => {
    const endpoints = (await Promise.all([1, 2, 3].map(() => freePort()))).map((port) => `127.0.0.1:${port}`);
    const [first = '', second = '', third = ''] = endpoints;
    const node = (id: number, at: string, more: Readonly<Record<string, string>> = {}) =>
      start(id, { app: 'meta-only', set: { 'grpc.bind': at, [`meta.peers.${id}`]: at, ...more } });
    const old = node(1, first);
    await old.ready();
    const broker: ServerOptions = { app: 'broker-only', set: { 'meta.peers.1': first, 'storage.type': 'memory' } };
    const serving = start(9, broker);
    await serving.ready();

    const joining = { 'meta.peers.1': first, 'meta.join': 'true' };
    for (const [id, at] of [
      [2, second],
      [3, third],
    ] as const) {
      const joined = node(id, at, joining);
      await joined.ready();
      await joined.waitFor(({ msg }) => msg.includes('is a voting member now'));
    }
    await serving.waitFor(({ msg }) => msg.startsWith('the metadata nodes are') && msg.includes(third));
    await run('etcdctl', [`--endpoints=${second}`, `--user=any:${SECRET}`, 'member', 'remove', '1'], {
      env: { ...process.env, ETCDCTL_API: '3' },
    });
    await old.end('SIGKILL');

    // A persistent session requires a metadata write.
    const connect = async (address: string | undefined, clientId: string) => {
      const options = { clientId, clean: false, protocolVersion: 4, reconnectPeriod: 0 } as const;
      const client = await mqtt.connectAsync(`mqtt://${address}`, options);
      await client.subscribeAsync('a/#', { qos: 1 });
      await client.endAsync();
    };
    const { mqtt: address } = await serving.ready();
    await connect(address, 'one');
    expect(await serving.end()).toBe(0);
    const again = start(9, broker);
    await connect((await again.ready()).mqtt, 'two');
  }, 120_000);
});
