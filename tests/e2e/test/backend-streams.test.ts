// Stream changes, rewinds, queues and silent-topic alarms keep their state in the message storage, on every backend.

import { writeFile } from 'node:fs/promises';
import { afterEach, describe, expect, it } from '@jest/globals';
import { findMinio, MinioServer } from '../../../packages/storage-adapter/test/minio-server.js';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { hasRedis, RedisServer } from '../../../packages/storage-adapter/test/redis-server.js';
import { skipAloud, until } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { installWith } from '../src/installed-program.js';
import { fetchAsAdmin } from '../src/node-report.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

async function urlOf(starting: Promise<PostgresServer | RedisServer>) {
  const server = await starting;
  cleanups.push(() => server.stop());
  return { url: server.url };
}

async function startMinio() {
  const server = await MinioServer.start('messages');
  cleanups.push(() => server.stop());
  const { endpoint, credentials } = server;
  const keys = { access_key_id: credentials.accessKeyId, secret_access_key: credentials.secretAccessKey };
  return { bucket: 'messages', endpoint, ...keys };
}

/** `start` resolves with the settings of the backend. */
const BACKENDS = [
  { type: 'postgres', client: 'pg', isInstalled: hasPostgres, start: () => urlOf(PostgresServer.start()) },
  {
    type: 'redis',
    client: 'ioredis',
    isInstalled: hasRedis,
    start: () => urlOf(RedisServer.start('--appendonly', 'yes', '--appendfsync', 'always')),
  },
  { type: 's3', client: '@aws-sdk/client-s3', isInstalled: findMinio('streams in S3'), start: startMinio },
] as const;

const ORDERS = Array.from({ length: 20 }, (_, n) => `order ${n}`);

describe.each(BACKENDS)('storage.type = "$type"', ({ type, client, isInstalled, start }) => {
  if (!isInstalled && type !== 's3') skipAloud(`streams in ${type}`, 'it is not installed');

  (isInstalled ? it : it.skip)(
    'a reloaded stream, a rewind, a declared queue and a silent-topic alarm survive a kill',
    async () => {
      const backend = Object.entries(await start()).map(([key, value]) => [`storage.${type}.${key}`, value]);
      const set = {
        'storage.type': type,
        'mqtt.topics.watch': '["freezer silent=1s"]',
        'queues.workers.filter': 'jobs/#',
        'queues.workers.max_deliveries': 'off', // dead letters would have a stream of their own
        ...Object.fromEntries(backend),
      };
      await using node = await ServingTogether.prepare([1]);
      const [url, file] = [node.urlOf(1), `${node.pathOf(0)}.toml`];
      const program = { args: ['--config', file], launcher: await installWith(client, node.pathOf(0)) };
      const command = (...words: string[]) => runCommand([...words, '--data-path', node.pathOf(1)]);
      await writeFile(file, '');
      await node.run(1, set, program);
      const alarms = await resume(url, { reconnectPeriod: 0 });
      await alarms.client.subscribeAsync('$silent/#', { qos: 1 });
      const shop = await connect(url, { clientId: 'shop', reconnectPeriod: 0 });
      await shop.publishAsync('freezer', '-18', { qos: 1 });
      await shop.publishAsync('jobs/1', 'job', { qos: 1 });
      const before = await resume(url);
      await before.client.subscribeAsync('orders/#', { qos: 2 });

      await writeFile(file, 'streams.orders.filter = "orders/#"');
      node.serverOf(1).signal('SIGHUP');
      await until(async () => {
        const { streams } = JSON.parse(
          await (await fetchAsAdmin(node.pathOf(1), `http://${node.http.get(1)}/status`)).text(),
        );
        return streams.active.length === 1;
      });
      await Promise.all(ORDERS.map((order) => shop.publishAsync('orders/new', order, { qos: 2 })));
      await before.until(({ length }) => length === ORDERS.length);
      await alarms.until(({ length }) => length === 1);
      const { stdout } = await command('clients', 'rewind', `${DASHBOARD.clientId}`, '--from', '1h');
      expect(stdout).toContain('is rewound by 20 messages');

      await node.end(1, 'SIGKILL');
      await node.run(1, set, program);
      const after = await resume(url);
      await after.client.publishAsync('orders/new', 'last', { qos: 2 });
      expect(await after.until((all) => all.includes('last'))).toEqual([...ORDERS, 'last']);
      await until(async () => /^ {2}freezer {2}silent/m.test((await command('silent')).stdout));
      const worker = await resume(url, { reconnectPeriod: 0 });
      await worker.client.subscribeAsync('$share/workers/jobs/#', { qos: 1 });
      expect(await worker.until(({ length }) => length === 1)).toEqual(['job']);
      const retained = await resume(url, { reconnectPeriod: 0 });
      await retained.client.subscribeAsync('$silent/#', { qos: 1 });
      expect(await retained.until(({ length }) => length === 1)).toEqual([expect.stringContaining('"freezer"')]);
    },
    120_000,
  );
});
