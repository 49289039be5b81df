// A bridge in the built server writes a stream to PostgreSQL. Each message is stored once, whichever process is killed.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { skipAloud, until } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { installWith } from '../src/installed-program.js';
import { freePort, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

const MESSAGES = 20_000;
/** MQTT.js adds a listener for each QoS 0 message that waits for its socket, and allows 1,000. */
const AT_ONCE = 1000;

if (!hasPostgres) skipAloud('a bridge to PostgreSQL', 'it is not installed');
(hasPostgres ? it : it.skip)(
  'a database gets each message of a stream once, while the server and the database are killed',
  async () => {
    const database = await PostgresServer.start();
    cleanups.push(() => database.stop());
    await database.ask('CREATE TABLE readings (time timestamptz NOT NULL, device text, n int CHECK (n <> 4711))');
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    const launcher = await installWith('pg', directory);
    const port = await freePort();
    const url = `mqtt://127.0.0.1:${port}`;
    const set = {
      'mqtt.listeners.tcp.bind': `127.0.0.1:${port}`,
      'mqtt.topics.streams': 'sensors sensors/#',
      'bridges.history.url': database.url,
      'bridges.history.out': 'sensors/+/climate',
      'bridges.history.table': 'readings',
      'bridges.history.columns.time': `\${time}`,
      'bridges.history.columns.device': `\${1}`,
      'bridges.history.columns.n': `\${json.n}`,
    };
    const start = async () => {
      const server = new ServerProcess({ dataPath: join(directory, 'data'), launcher, set });
      cleanups.push(() => server.end('SIGKILL'));
      await server.ready();
      return server;
    };
    const rows = async () => {
      const what = 'count(*)::int AS all, count(DISTINCT n)::int AS different';
      const [found] = await database.ask(`SELECT ${what} FROM readings`);
      return found as unknown as { all: number; different: number };
    };
    const arrive = (count: number) => until(async () => (await rows()).all >= count);

    const server = await start();
    const reader = await connect(url, DASHBOARD);
    await reader.subscribeAsync('$refused/#', { qos: 1 });
    await reader.endAsync();
    const device = await connect(url, { clientId: 'device' });
    await device.publishAsync('sensors/hall/climate', '{"n": 0}', { qos: 0 });
    await arrive(1);

    await database.kill();
    const publish = (n: number) => device.publishAsync('sensors/hall/climate', `{"n": ${n}}`, { qos: n % 10 ? 1 : 0 });
    for (let from = 1; from < MESSAGES; from += AT_ONCE)
      await Promise.all(Array.from({ length: Math.min(AT_ONCE, MESSAGES - from) }, (_, at) => publish(from + at)));
    await device.endAsync();
    await database.run();
    await arrive(MESSAGES * 0.1);
    await server.end('SIGKILL');
    await start();
    await arrive(MESSAGES * 0.6);
    await database.kill();
    await database.run();
    await arrive(MESSAGES - 1);
    expect(await rows()).toEqual({ all: MESSAGES - 1, different: MESSAGES - 1 });

    const { until: received } = await resume(url);
    expect(new Set(await received((payloads) => payloads.length > 0))).toEqual(new Set(['{"n": 4711}']));
  },
  180_000,
);
