// A bridge in the built server writes a stream to PostgreSQL. Each message is stored once, whichever process is killed.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { skipAloud, until } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { installWith } from '../src/installed-program.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';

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
      'streams.sensors.filter': 'sensors/#',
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

(hasPostgres ? it : it.skip)(
  'a key with the message id gives each message one row, after a kill and a resend',
  async () => {
    const database = await PostgresServer.start();
    cleanups.push(() => database.stop());
    await database.ask(
      `CREATE TABLE readings (time timestamptz, id text, n int CONSTRAINT small CHECK (n < 100), PRIMARY KEY (time, id));
       CREATE TABLE gate (is_open bool);
       CREATE FUNCTION await_gate() RETURNS trigger LANGUAGE plpgsql AS
         'BEGIN WHILE NOT EXISTS (TABLE gate) LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN NEW; END';
       CREATE TRIGGER gated BEFORE INSERT ON readings FOR EACH ROW WHEN (NEW.n = 51) EXECUTE FUNCTION await_gate()`,
    );
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    const launcher = await installWith('pg', directory);
    const port = await freePort();
    const dataPath = join(directory, 'data');
    const set = {
      'mqtt.listeners.tcp.bind': `127.0.0.1:${port}`,
      'bridges.history.url': database.url,
      'bridges.history.out': 'meters/+',
      'bridges.history.table': 'readings',
      'bridges.history.columns.time': `\${time}`,
      'bridges.history.columns.id': `\${id}`,
      'bridges.history.columns.n': `\${payload}`,
    };
    const start = async () => {
      const server = new ServerProcess({ dataPath, launcher, set });
      cleanups.push(() => server.end('SIGKILL'));
      await server.ready();
      return server;
    };
    const command = async (...words: string[]) => (await runCommand([...words, '--data-path', dataPath])).stdout;
    const listed = (pattern: RegExp) => until(async () => pattern.test(await command('bridges', 'list')));
    const count = async (what: string) => Number((await database.ask(`SELECT count(*) FROM ${what}`))[0]?.['count']);
    const waitFor = (what: string) => until(async () => (await count(what)) > 0);
    const setStandby = async (name: string) => {
      await database.ask(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
      await database.ask('SELECT pg_reload_conf()');
      await waitFor(`pg_settings WHERE name = 'synchronous_standby_names' AND setting = '${name}'`);
      await database.ask('CHECKPOINT'); // the checkpointer applies the setting
    };

    const server = await start();
    const device = await connect(`mqtt://127.0.0.1:${port}`, { clientId: 'meter', protocolVersion: 5 });
    const publish = (n: number, properties = {}) =>
      device.publishAsync('meters/hall', String(n), { qos: 1, properties });
    await Promise.all(Array.from({ length: 50 }, (_, n) => publish(n)));
    await until(async () => (await count('readings')) === 50);

    // The commit of the first reading waits, so that the next batch has a row and a rejected message.
    await setStandby('absent');
    await publish(50);
    await waitFor(`pg_stat_activity WHERE wait_event = 'SyncRep'`);
    await Promise.all([publish(51), publish(100), publish(99, { messageExpiryInterval: 1 })]);
    await listed(/1 expired/);
    await until(async () => /expiry interval passed/.test(await command('losses', 'list', '--all')));
    await setStandby('');
    // That batch has stored its dead letter, and has committed without an answer, when the server is killed.
    await waitFor(`pg_stat_activity WHERE wait_event = 'PgSleep'`);
    await setStandby('absent');
    await database.ask('SET synchronous_commit = off; INSERT INTO gate VALUES (true)');
    await waitFor(`pg_stat_activity WHERE wait_event = 'SyncRep'`);
    await device.endAsync();
    await server.end('SIGKILL');
    await setStandby('');

    await start();
    await listed(/lag 0 s {2}\d+ sent {2}1 refused {2}\d+ repeats? not inserted/);
    await database.ask('ALTER TABLE readings DROP CONSTRAINT small');
    expect(await command('bridges', 'resend', 'history')).toContain('resends 2 dead letters');
    await waitFor('readings WHERE n = 100');
    await listed(/connected {2}lag 0 s/);
    const rows = await database.ask('SELECT n FROM readings ORDER BY n');
    expect(rows.map(({ n }) => n)).toEqual([...Array.from({ length: 52 }, (_, n) => n), 100]);
  },
  120_000,
);
