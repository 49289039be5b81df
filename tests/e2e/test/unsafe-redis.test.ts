// A Redis whose settings become unsafe while the built server runs.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { hasRedis, RedisServer } from '../../../packages/storage-adapter/test/redis-server.js';
import { skipAloud } from '../../../packages/storage-adapter/test/servers.js';
import { until } from '../src/eventually.js';
import { installWith } from '../src/installed-program.js';
import { runCommand, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

if (!hasRedis) skipAloud('an unsafe Redis', 'redis-server is not installed');

(hasRedis ? it : it.skip)(
  'fails `config check`, and a broker that restarts after a loss waits until Redis is safe',
  async () => {
    await using redis = await RedisServer.start('--appendonly', 'yes', '--appendfsync', 'always');
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-unsafe-redis-'));
    await using _directory = { [Symbol.asyncDispose]: () => rm(directory, { recursive: true, force: true }) };
    const launcher = await installWith('ioredis', directory);
    const dataPath = join(directory, 'data');
    const set = { 'storage.type': 'redis', 'storage.redis.url': redis.url };
    const server = new ServerProcess({ launcher, dataPath, set });
    await using _server = { [Symbol.asyncDispose]: async () => void (await server.end('SIGKILL')) };
    const { mqtt: address, http } = await server.ready();
    const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
    await client.publishAsync('state', 'on', { qos: 1, retain: true });
    await client.endAsync();

    const settings = Object.entries(set).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
    const check = () => runCommand(['config', 'check', '--data-path', dataPath, ...settings], { launcher });
    expect(await check()).toMatchObject({ code: 0 });
    redis.cli('config', 'set', 'appendfsync', 'everysec');
    expect(await check()).toMatchObject({ code: 78, stderr: expect.stringContaining('appendfsync is everysec') });

    redis.cli('flushall');
    await server.waitFor(({ msg }) => /appendfsync is everysec.*; retrying/.test(msg));
    redis.cli('config', 'set', 'appendfsync', 'always');
    await until(async () => (await fetch(`http://${http}/health/ready`)).ok);
    expect(await server.end()).toBe(0);
  },
  120_000,
);

(hasRedis ? it : it.skip)(
  'a node that takes over from standby waits until Redis is safe',
  async () => {
    await using redis = await RedisServer.start('--appendonly', 'yes', '--appendfsync', 'always');
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-unsafe-redis-'));
    await using _directory = { [Symbol.asyncDispose]: () => rm(directory, { recursive: true, force: true }) };
    const launcher = await installWith('ioredis', directory);
    const nodes = [1, 2, 3];
    await using cluster = await ServingTogether.prepare(nodes);
    const set = { 'storage.type': 'redis', 'storage.redis.url': redis.url };
    const servers = nodes.map((node) => cluster.launch(node, set, { launcher }));
    const active = await Promise.race(servers.map((server) => server.ready().then(() => server)));
    const standbys = servers.filter((server) => server !== active);
    for (const server of standbys) await server.waitFor(({ msg }) => msg.includes('is the active broker'));

    redis.cli('config', 'set', 'appendfsync', 'everysec');
    await active.end();
    await Promise.race(
      standbys.map((one) => one.waitFor(({ msg }) => /appendfsync is everysec.*; retrying/.test(msg))),
    );
    redis.cli('config', 'set', 'appendfsync', 'always');
    const { mqtt: address } = await Promise.race(standbys.map((server) => server.ready()));
    const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
    await client.publishAsync('state', 'on', { qos: 1, retain: true });
    await client.endAsync();
  },
  120_000,
);
