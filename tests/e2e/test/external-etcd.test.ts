// A node that stores its metadata in a real etcd instead of the built-in Raft gives the same guarantees.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { EtcdServer, etcdInstalled } from '@robustmq/meta-raft/testing';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { until } from '../src/eventually.js';
import { runCommand, ServerProcess } from '../src/server-process.js';

const describeEtcd = etcdInstalled('a node with its metadata in etcd') ? describe : describe.skip;
const clients: MqttClient[] = [];

async function connect(url: string, options: IClientOptions = {}): Promise<MqttClient> {
  const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, ...options });
  clients.push(client);
  return client;
}

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.endAsync(true).catch(() => {})));
});

describeEtcd('robust-server with meta.backend = "etcd"', () => {
  let etcd: EtcdServer;
  let root: string;
  let settings: Record<string, string>;

  beforeAll(async () => {
    etcd = await EtcdServer.start();
    root = await mkdtemp(join(tmpdir(), 'robustmq-etcd-'));
    settings = { 'meta.backend': 'etcd', 'meta.etcd.endpoints': etcd.address };
  });

  afterAll(async () => {
    await etcd.close();
    await rm(root, { recursive: true, force: true });
  });

  it('a single node generates its secret, and a second node that could not reach it is refused', async () => {
    const env = { ROBUSTMQ_GRPC__SECRET: undefined };
    const set = { ...settings, cluster_name: 'alone' };
    const first = new ServerProcess({ dataPath: join(root, 'alone'), set, env });
    await using _first = { [Symbol.asyncDispose]: async () => void (await first.end('SIGKILL')) };
    const { grpc = '' } = await first.ready();
    const flags = Object.entries({ ...set, 'grpc.bind': grpc }).flatMap((pair) => ['--set', pair.join('=')]);
    expect(await runCommand(['publish', 'a', 'b', ...flags], { env })).toMatchObject({ code: 0 });
    for (const [options, advice] of [
      [{ env }, /grpc\.secret is required because this cluster also has node 1.*stop all of its nodes/],
      [{}, /TLS is on here, but off there.*grpc\.tls\.from_secret = false/],
    ] as const) {
      const second = new ServerProcess({ set: { ...set, node_id: '2' }, ...options });
      expect(await second.exited).toMatchObject({ code: 78 });
      expect(second.transcript()).toMatch(advice);
    }
  }, 90_000);

  it('preserves acknowledged messages across kill -9 of the server and of etcd', async () => {
    const dataPath = join(root, 'kill');
    const start = () => new ServerProcess({ dataPath, set: { ...settings, cluster_name: 'kill' } });
    const first = start();
    const { mqtt: at } = await first.ready();
    const screen = first.lines.map(({ msg }) => msg);
    expect(screen).toContainEqual(`metadata: etcd at ${etcd.address}, under robustmq/kill/`);
    expect(screen.filter((line) => line.includes('metadata service ready'))).toEqual([]);

    const subscriber = await connect(`mqtt://${at}`, { clientId: 'reader', clean: false });
    await subscriber.subscribeAsync('readings/#', { qos: 1 });
    await subscriber.endAsync();
    const publisher = await connect(`mqtt://${at}`);
    for (let i = 0; i < 20; i++) await publisher.publishAsync(`readings/${i}`, `value ${i}`, { qos: 1 });
    await first.end('SIGKILL');
    await etcd.kill();
    etcd.spawn();
    await etcd.answers();

    const second = start();
    const { mqtt: again } = await second.ready();
    const received: string[] = [];
    const all = new Promise<void>((resolve) => {
      const client = mqtt.connect(`mqtt://${again}`, { clientId: 'reader', clean: false, reconnectPeriod: 0 });
      clients.push(client);
      client.on('message', (_topic, payload) => {
        if (received.push(payload.toString()) === 20) resolve();
      });
    });
    await all;
    // Topics are hashed to shards, and order is guaranteed only within a shard.
    expect(received.sort()).toEqual(Array.from({ length: 20 }, (_, i) => `value ${i}`).sort());
    await Promise.all(clients.splice(0).map((client) => client.endAsync(true).catch(() => {})));
    expect(await second.end()).toBe(0);
  }, 60_000);

  it('survives a temporary etcd outage', async () => {
    const server = new ServerProcess({ dataPath: join(root, 'away'), set: { ...settings, cluster_name: 'away' } });
    const { mqtt: at, http } = await server.ready();
    const publisher = await connect(`mqtt://${at}`);
    const subscriber = await connect(`mqtt://${at}`);
    await subscriber.subscribeAsync('live/#', { qos: 1 });
    await etcd.kill();
    const live = new Promise((resolve) => subscriber.once('message', (topic) => resolve(topic)));
    await publisher.publishAsync('live/1', 'x', { qos: 1 });
    expect(await live).toBe('live/1');
    const ready = async () => (await fetch(`http://${http}/health/ready`)).status;
    await until(async () => (await ready()) === 503); // frequent requests first get the cached result
    etcd.spawn();
    await etcd.answers();
    await connect(`mqtt://${at}`, { clientId: 'after', clean: false });
    await until(async () => (await ready()) === 200);
    await Promise.all(clients.splice(0).map((client) => client.endAsync(true).catch(() => {})));
    expect(await server.end()).toBe(0);
  }, 60_000);

  it('stores access rules in etcd too, and isolates clusters', async () => {
    const flags = (cluster: string) =>
      Object.entries({ ...settings, cluster_name: cluster }).flatMap(([key, value]) => ['--set', `${key}=${value}`]);
    expect(await runCommand(['acls', 'add', '10-all', 'allow all #', ...flags('one')])).toMatchObject({ code: 0 });
    const listed = (cluster: string) => runCommand(['acls', 'list', ...flags(cluster)]);
    expect(await listed('one')).toMatchObject({ code: 0, stdout: expect.stringMatching(/^10-all +allow all #$/m) });
    expect(await listed('two')).toMatchObject({ code: 0, stdout: '' });
  }, 30_000);

  it('rejects a data directory that was used with built-in metadata', async () => {
    const dataPath = join(root, 'moved');
    const embedded = new ServerProcess({ dataPath });
    await embedded.ready();
    expect(await embedded.end()).toBe(0);
    const moved = new ServerProcess({ dataPath, set: settings });
    expect((await moved.exited).code).not.toBe(0);
    expect(moved.transcript()).toContain('was created with meta.backend embedded, not etcd');
  }, 30_000);

  it('explains what to do when etcd is unreachable', async () => {
    const set = { 'meta.backend': 'etcd', 'meta.etcd.endpoints': '127.0.0.1:1', 'start.deadline': '1000ms' };
    const lost = new ServerProcess({ dataPath: join(root, 'lost'), set });
    expect((await lost.exited).code).not.toBe(0);
    expect(lost.transcript()).toContain('The metadata is in etcd at 127.0.0.1:1 (meta.etcd.endpoints)');
  }, 30_000);
});
