// Separate roles in the built servers: a stateless broker reaches its metadata over gRPC, and three metadata nodes form
// a cluster that survives the loss of one.

import { execFileSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, afterEach, describe, expect, it } from '@jest/globals';
import { connectMeta, type MetaClient } from '@robustmq/meta-raft/client';
import mqtt, { type IClientOptions } from 'mqtt';
import { until } from '../src/eventually.js';
import { itWith } from '../src/it-with.js';
import { CLUSTER_ACCESS, freePort, runCommand, type ServerOptions, ServerProcess } from '../src/server-process.js';

const scratch: string[] = [];
const running: ServerProcess[] = [];
const clients: MetaClient[] = [];

async function directory(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'robustmq-roles-'));
  scratch.push(path);
  return path;
}

async function start(options: ServerOptions): Promise<ServerProcess> {
  const server = new ServerProcess({ dataPath: await directory(), ...options });
  running.push(server);
  return server;
}

function metaClient(endpoints: readonly string[]): MetaClient {
  const client = connectMeta({ endpoints, ...CLUSTER_ACCESS });
  clients.push(client);
  return client;
}

async function registeredNodes(meta: MetaClient): Promise<number[]> {
  const { kvs } = await meta.range({ prefix: 'nodes/' });
  return kvs.map(({ value }) => JSON.parse(value.toString()).nodeId).sort();
}

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
});

afterAll(async () => {
  await Promise.all(scratch.map((path) => rm(path, { recursive: true, force: true })));
});

itWith('ss', 'the list of open ports')(
  'the log lists exactly the open ports, in each program and role, and on standby',
  async () => {
    const expectPorts = async (server: ServerProcess, prefix = 'listening: ') => {
      const { msg } = await server.waitFor((line) => String(line.msg).startsWith(prefix));
      const sockets = execFileSync('ss', ['-Hltunp'], { encoding: 'utf8' }).split('\n');
      const open = sockets.filter((line) => line.includes(`pid=${server.pid},`)).map((line) => line.split(/ +/)[4]);
      expect(
        String(msg)
          .match(/127\.0\.0\.1:\d+/g)
          ?.sort(),
      ).toEqual(open.sort());
    };
    const meta = await start({ app: 'meta-only' });
    await expectPorts(meta);
    const { grpc = '' } = await meta.ready();
    const member = (node: number, set: object) => ({ node_id: String(node), 'meta.peers.1': grpc, ...set });
    await expectPorts(await start({ set: member(2, { roles: 'journal' }) }));
    await expectPorts(await start({ app: 'broker-only', set: member(3, { 'kafka.bind': '127.0.0.1:0' }) }));
    const standby = await start({ set: member(4, { roles: 'broker', 'mqtt.cluster.brokers': 'one' }) });
    await expectPorts(standby, 'listening on standby: ');
    await expectPorts(await start({}));
  },
  120_000,
);

describe('a broker with remote metadata', () => {
  it('connects to it over gRPC and serves clients, and both nodes are registered', async () => {
    const meta = await start({ app: 'meta-only' });
    const { grpc = '' } = await meta.ready();
    const broker = await start({
      app: 'broker-only',
      set: { node_id: '2', 'meta.peers.1': grpc, 'storage.type': 'memory' },
    });
    const { mqtt: address, http: httpAddress = '' } = await broker.ready();

    const client = await mqtt.connectAsync(`mqtt://${address}`, { protocolVersion: 5, reconnectPeriod: 0 });
    const arrived = new Promise<string>((resolve) =>
      client.once('message', (_topic, payload) => resolve(payload.toString())),
    );
    await client.subscribeAsync('apart/#', { qos: 1 });
    await client.publishAsync('apart/from', 'the metadata', { qos: 1 });
    expect(await arrived).toBe('the metadata');
    await client.endAsync();

    expect(await registeredNodes(metaClient([grpc]))).toEqual([1, 2]);

    const status = await runCommand(
      ['status', '--set', `http.bind=${httpAddress}`, '--set', 'meta.peers.1=127.0.0.1:1'],
      { app: 'broker-only' },
    );
    expect(status.code).toBe(0);
    expect(JSON.parse(status.stdout)).toMatchObject({ node: 2, roles: ['broker'], health: { status: 'ready' } });

    await meta.end('SIGKILL');
    const ready = async () => (await fetch(`http://${httpAddress}/health/ready`)).status;
    await until(async () => (await ready()) === 503); // it must report the metadata state within a few heartbeats
    expect(await broker.end()).toBe(0);
  }, 60_000);

  it('stores messages without reaching its own address, if it is the only active broker', async () => {
    const { grpc = '' } = await (await start({ app: 'meta-only' })).ready();
    const set = { node_id: '2', roles: 'broker,journal', 'meta.peers.1': grpc, 'mqtt.cluster.brokers': 'one' };
    const { mqtt: address } = await (await start({ set: { ...set, advertise_host: '127.0.0.2' } })).ready();
    const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
    await client.publishAsync('state', 'stored', { qos: 1, retain: true });
    const retained = new Promise((resolve) => client.once('message', (_topic, payload) => resolve(String(payload))));
    await client.subscribeAsync('state', { qos: 1 });
    expect(await retained).toBe('stored');
    await client.endAsync();
  }, 60_000);

  it('reads the shards of a standalone journal after a second journal node has joined', async () => {
    const { grpc = '' } = await (await start({ set: { roles: 'meta,journal' } })).ready();
    const join = async (node: string, roles: string) => {
      const set = { node_id: node, roles, 'meta.peers.1': grpc };
      const { mqtt: address } = await (await start({ set })).ready();
      return await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
    };
    const early = await join('2', 'broker');
    await early.publishAsync('state', 'before', { qos: 1, retain: true });
    const late = await join('3', 'broker,journal');
    const nextAt = (client: mqtt.MqttClient) =>
      new Promise((resolve) => client.once('message', (_topic, payload) => resolve(payload.toString())));
    const [retained] = await Promise.all([nextAt(late), late.subscribeAsync('state', { qos: 1 })]);
    await early.subscribeAsync('news', { qos: 1 });
    const [published] = await Promise.all([nextAt(early), late.publishAsync('news', 'after', { qos: 1 })]);
    expect([retained, published]).toEqual(['before', 'after']);
    await Promise.all([early.endAsync(), late.endAsync()]);
  }, 60_000);

  it('and its peer stay ready while the metadata is stalled, and exchange QoS 1 messages', async () => {
    const meta = await start({ app: 'meta-only' });
    const { grpc = '' } = await meta.ready();
    const set = { roles: 'broker,journal', 'meta.peers.1': grpc };
    const first = await start({ set: { ...set, node_id: '2' } });
    await first.ready(); // as the only journal node so far
    const brokers = [first, await start({ set: { ...set, node_id: '3' } })];
    const addresses = await Promise.all(brokers.map((broker) => broker.ready()));
    const [at2, at3] = addresses.map(({ mqtt: address }) => `mqtt://${address}`);
    const kept: IClientOptions = { clientId: 'kept', clean: false, reconnectPeriod: 0 };
    const away = await mqtt.connectAsync(at2 ?? '', kept);
    await away.subscribeAsync('apart/#', { qos: 1 });
    await away.endAsync();
    const connected = await Promise.all([at2, at3].map((url) => mqtt.connectAsync(url ?? '', { reconnectPeriod: 0 })));
    for (const client of connected) await client.subscribeAsync('apart/#', { qos: 1 });
    const sent: string[] = [];
    /** From each node to both. */
    const exchange = async (when: string) => {
      for (const from of connected) {
        const payload = `${when}, ${sent.length}`;
        sent.push(payload);
        const arrived = connected.map(
          (to) => new Promise((resolve) => to.once('message', (_topic, got) => resolve(got.toString()))),
        );
        await from.publishAsync('apart/from', payload, { qos: 1 });
        expect(await Promise.all(arrived)).toEqual([payload, payload]);
      }
    };
    await exchange('before');

    meta.signal('SIGSTOP');
    /** Every response must report the node as ready. The last one must show the expected metadata state. */
    const untilMetadata = async (are: 'missing' | 'there') => {
      for (const { http } of addresses)
        for (let seen = ''; seen !== are; await setTimeout(100)) {
          const response = await fetch(`http://${http}/health/ready`);
          const { checks } = (await response.json()) as { checks: { registration: { detail?: string } } };
          expect({ code: response.status, checks }).toMatchObject({ code: 200 });
          seen = checks.registration.detail === undefined ? 'there' : 'missing';
        }
    };
    await untilMetadata('missing');
    await exchange('meanwhile');
    meta.signal('SIGCONT');
    await untilMetadata('there');

    const back = mqtt.connect(at3 ?? '', kept);
    const found: string[] = [];
    await new Promise<void>((resolve) =>
      back.on('message', (_topic, payload) => {
        if (found.push(payload.toString()) === sent.length) resolve();
      }),
    );
    expect(found).toEqual(sent);
    await Promise.all([back, ...connected].map((client) => client.endAsync()));
  }, 90_000);
});

describe('three metadata nodes', () => {
  it('form one cluster, and continue when one is killed', async () => {
    const ports = await Promise.all([freePort(), freePort(), freePort()]);
    const endpoints = ports.map((port) => `127.0.0.1:${port}`);
    const peers = Object.fromEntries(endpoints.map((endpoint, i) => [`meta.peers.${i + 1}`, endpoint]));
    const nodes = await Promise.all(
      endpoints.map((endpoint, i) =>
        start({ app: 'meta-only', set: { ...peers, node_id: String(i + 1), 'grpc.bind': endpoint } }),
      ),
    );
    await Promise.all(nodes.map((node) => node.ready()));

    const meta = metaClient(endpoints);
    expect(await registeredNodes(meta)).toEqual([1, 2, 3]);
    const { revision } = await meta.put('colour', Buffer.from('blue'));
    for (const endpoint of endpoints) {
      const seen = await metaClient([endpoint]).get('colour');
      expect([seen?.value.toString(), seen?.modRevision]).toEqual(['blue', revision]);
    }

    await nodes[0]?.end('SIGKILL');
    await meta.put('colour', Buffer.from('green'));
    expect((await meta.get('colour'))?.value.toString()).toBe('green');
  }, 60_000);
});

describe('stop and status', () => {
  it('find the server for a configuration, and report when none is running', async () => {
    const dataPath = await directory();
    const server = await start({ dataPath });
    const { http = '' } = await server.ready();
    const flags = ['--data-path', dataPath, '--set', `http.bind=${http}`];

    const status = await runCommand(['status', ...flags]);
    expect({ code: status.code, stderr: status.stderr }).toEqual({ code: 0, stderr: '' });
    expect(JSON.parse(status.stdout)).toMatchObject({ pid: server.pid, storage: 'journal', dataPath });

    const stop = await runCommand(['stop', ...flags]);
    expect(stop.code).toBe(0);
    expect(stop.stdout).toMatch(new RegExp(`stopping process ${server.pid}[^]*stopped`));
    expect((await server.exited).code).toBe(0);

    expect((await runCommand(['stop', ...flags])).stdout).toContain(`no server is running on ${dataPath}`);
    const gone = await runCommand(['status', ...flags]);
    expect(gone.code).toBe(69);
    expect(gone.stderr).toMatch(/^robust-server: no response from http:\/\/127\.0\.0\.1/);
  }, 40_000);

  it('commands for a stopped server do not affect another server at the configured address', async () => {
    const [dataPath, stopped] = [await directory(), await directory()];
    const server = await start({ dataPath });
    const { http, grpc } = await server.ready();
    const file = join(dataPath, 'server.toml');
    await writeFile(file, `http.bind = "${http}"\ngrpc.bind = "${grpc}"\n`);
    const flags = ['--config', file, '--data-path', stopped];
    for (const command of [
      ['users', 'add', 'ann'],
      ['clients', 'list'],
    ]) {
      const { code, stderr } = await runCommand([...command, ...flags], { input: 'secret\n' });
      expect([command, code, stderr]).toEqual([
        command,
        69,
        expect.stringContaining(`no server is running on ${stopped}`),
      ]);
    }
    expect((await runCommand(['users', 'list', '--data-path', dataPath])).stdout).toBe('');
  }, 60_000);

  it('several servers on one machine differ only by configuration', async () => {
    const servers = await Promise.all([start({}), start({})]);
    const addresses = await Promise.all(servers.map((server) => server.ready()));
    expect(new Set(addresses.map(({ mqtt: address }) => address)).size).toBe(2);
  }, 40_000);
});
