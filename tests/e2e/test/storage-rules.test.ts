// The built servers store some topics in a real Redis. Acknowledged messages are delivered, whichever process dies.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { until } from '../src/eventually.js';
import { installWith } from '../src/installed-program.js';
import { freePort, type ServerOptions, ServerProcess } from '../src/server-process.js';

const hasRedis = spawnSync('redis-server', ['--version']).status === 0;
if (!hasRedis) process.stderr.write('skipped: storage rules: redis-server is not installed\n');

const running: ServerProcess[] = [];
const clients: MqttClient[] = [];
let scratch: string;

beforeAll(async () => {
  scratch = await mkdtemp(join(tmpdir(), 'robustmq-rules-'));
});

afterEach(async () => {
  for (const client of clients.splice(0)) client.end(true);
  await Promise.all(running.splice(0).map((server) => server.end('SIGKILL')));
});

afterAll(() => rm(scratch, { recursive: true, force: true }));

class Redis {
  readonly port: number;
  #process: ChildProcess | undefined;

  constructor(port: number) {
    this.port = port;
  }

  async run(): Promise<void> {
    const settings = ['--port', `${this.port}`, '--bind', '127.0.0.1', '--dir', scratch, '--save', ''];
    const safe = ['--appendonly', 'yes', '--appendfsync', 'always'];
    this.#process = spawn('redis-server', [...settings, ...safe], { stdio: 'ignore' });
    await until(() => this.ask('PING') === 'PONG', { intervalMs: 20 });
  }

  async kill(): Promise<void> {
    this.#process?.kill('SIGKILL');
    if (this.#process) await once(this.#process, 'exit');
  }

  /** Returns an empty string while Redis is unavailable. */
  ask(...command: readonly string[]): string {
    return spawnSync('redis-cli', ['-p', `${this.port}`, ...command], { encoding: 'utf8' }).stdout.trim();
  }
}

const SESSION: IClientOptions = {
  clientId: 'reader',
  clean: false,
  protocolVersion: 5,
  reconnectPeriod: 0,
  properties: { sessionExpiryInterval: 3600 },
};

async function connect(address: string | undefined, options: IClientOptions): Promise<MqttClient> {
  const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0, ...options });
  clients.push(client);
  return client;
}

/** Resolves with the reader's queued messages once this many have arrived. */
async function fetched(address: string | undefined, number: number): Promise<string[]> {
  const client = mqtt.connect(`mqtt://${address}`, SESSION);
  clients.push(client);
  const seen: string[] = [];
  await new Promise<void>((resolve) =>
    client.on('message', (_topic, payload) => {
      seen.push(payload.toString());
      if (seen.length === number) resolve();
    }),
  );
  await client.endAsync();
  return seen.sort();
}

function start(options: ServerOptions): ServerProcess {
  const server = new ServerProcess(options);
  running.push(server);
  return server;
}

(hasRedis ? describe : describe.skip)('messages stored in Redis alongside the journal', () => {
  let redis: Redis;
  beforeAll(async () => {
    redis = new Redis(await freePort());
    await redis.run();
  });
  afterAll(() => redis.kill());

  it('are delivered to a session after kill -9 of the server and of Redis', async () => {
    const launcher = await installWith('ioredis', scratch);
    const set = {
      cluster_name: 'one',
      'storage.rules': 'default telemetry/alarms/#,redis telemetry/#,level logs/#',
      'storage.redis.url': `redis://127.0.0.1:${redis.port}`,
    };
    const options = { launcher, dataPath: join(scratch, 'data'), set };
    const first = start(options);
    const { mqtt: address } = await first.ready();
    await (await connect(address, SESSION)).subscribeAsync('#', { qos: 1 });
    await clients.at(-1)?.endAsync();
    const device = await connect(address, { clientId: 'device' });
    const topics = ['telemetry/1', 'telemetry/alarms/1', 'logs/1', 'orders/1', 'telemetry/2'];
    for (const topic of topics) await device.publishAsync(topic, topic, { qos: 1 });
    expect(redis.ask('XLEN', 'robustmq:one:{mqtt/default/at/redis/messages}:r')).toBe('2');
    await first.end('SIGKILL');
    await redis.kill();

    const second = start(options);
    await second.waitFor(({ msg }) => msg.startsWith('waiting for the storage redis'));
    await redis.run();
    const again = await second.ready();
    expect(await fetched(again.mqtt, topics.length)).toEqual([...topics].sort());
  }, 90_000);

  it('are delivered by the node that takes over', async () => {
    const grpc = `127.0.0.1:${await freePort()}`;
    const cluster = { cluster_name: 'two' };
    start({ dataPath: join(scratch, 'journal'), set: { ...cluster, roles: 'meta,journal', 'grpc.bind': grpc } });
    const launcher = await installWith('ioredis', scratch, 'broker-only');
    const broker = (node: number) =>
      start({
        launcher,
        dataPath: join(scratch, `broker-${node}`),
        set: {
          ...cluster,
          node_id: `${node}`,
          'meta.peers.1': grpc,
          'storage.rules': 'redis telemetry/#',
          'storage.redis.url': `redis://127.0.0.1:${redis.port}`,
        },
      });
    const first = broker(2);
    const { mqtt: address } = await first.ready();
    await (await connect(address, SESSION)).subscribeAsync('#', { qos: 1 });
    await clients.at(-1)?.endAsync();
    const device = await connect(address, { clientId: 'device' });
    for (const topic of ['telemetry/1', 'orders/1']) await device.publishAsync(topic, topic, { qos: 1 });
    await first.end('SIGKILL');
    const next = await broker(3).ready();
    expect(await fetched(next.mqtt, 2)).toEqual(['orders/1', 'telemetry/1']);
  }, 90_000);
});
