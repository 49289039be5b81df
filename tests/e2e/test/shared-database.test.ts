// Three active-active nodes that store their messages in one PostgreSQL or one Redis.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { hasRedis, RedisServer } from '../../../packages/storage-adapter/test/redis-server.js';
import { skipAloud } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups } from '../src/clients.js';
import { installWith } from '../src/installed-program.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { SteadyFeed } from '../src/steady-feed.js';

afterEach(cleanUp);

const NODES = [1, 2, 3];
const ENGINES = [
  {
    type: 'postgres',
    client: 'pg',
    isInstalled: hasPostgres,
    start: () => PostgresServer.start(),
  },
  {
    type: 'redis',
    client: 'ioredis',
    isInstalled: hasRedis,
    start: () => RedisServer.start('--appendonly', 'yes', '--appendfsync', 'always'),
  },
] as const;

describe.each(ENGINES)('storage.type = "$type"', ({ type, client, isInstalled, start }) => {
  if (!isInstalled) skipAloud(`three nodes on one ${type}`, 'it is not installed');

  (isInstalled ? it : it.skip)(
    'three nodes form one service, and no acknowledged message is lost when one dies',
    async () => {
      const server = await start();
      cleanups.push(() => server.stop());
      const directory = await mkdtemp(join(tmpdir(), 'robustmq-shared-'));
      cleanups.push(() => rm(directory, { recursive: true, force: true }));
      const launcher = await installWith(client, directory);
      const cluster = await ServingTogether.prepare(NODES);
      cleanups.push(async () => cluster[Symbol.asyncDispose]());
      const set = { 'mqtt.cluster.brokers': 'many', 'storage.type': type, [`storage.${type}.url`]: server.url };
      await Promise.all(NODES.map((node) => cluster.run(node, set, { launcher })));
      const { stdout } = await runCommand(['status', '--data-path', cluster.pathOf(1)]);
      expect(JSON.parse(stdout)).toMatchObject({ brokers: { nodes: NODES } });

      const feed = await SteadyFeed.start(cluster.addresses); // its dashboard is at node 3
      await cluster.end(3, 'SIGKILL');
      await feed.goesOn();
      await feed.endsWhole();
    },
    180_000,
  );
});
