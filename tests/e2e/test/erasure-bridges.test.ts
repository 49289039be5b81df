// `messages delete` while a bridge waits for its target.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, expect, it } from '@jest/globals';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { skipAloud } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { installWith } from '../src/installed-program.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

it.each(['sensors', 'outside'])(
  'a webhook that has deferred a message of %s does not get it again after its erasure',
  async (prefix) => {
    let status = 503;
    const bodies: string[] = [];
    const target = createServer(async (request, response) => {
      bodies.push(`${status} ${await text(request)}`);
      response.writeHead(status).end();
    });
    await once(target.listen(0, '127.0.0.1'), 'listening');
    cleanups.push(async () => target.close().closeAllConnections());
    const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
    cleanups.push(() => rm(dataPath, { recursive: true, force: true }));
    const set = {
      'streams.sensors.filter': 'sensors/#',
      'bridges.erp.url': `http://127.0.0.1:${(target.address() as AddressInfo).port}/`,
      'bridges.erp.out': `${prefix}/#`,
    };
    const server = new ServerProcess({ dataPath, set });
    cleanups.push(() => server.end('SIGKILL'));
    const device = await connect(`mqtt://${(await server.ready()).mqtt}`, {});
    await device.publishAsync(`${prefix}/acme`, 'SECRET', { qos: 1 });
    await device.publishAsync(`${prefix}/other`, 'first', { qos: 1 });
    await eventually(() => expect(bodies.join()).toMatch('SECRET'));

    expect(await runCommand(['messages', 'delete', '+/acme', '--yes', '--data-path', dataPath])).toMatchObject({
      code: 0,
    });
    status = 200;
    await device.publishAsync(`${prefix}/acme`, 'later', { qos: 1 });
    const accepted = () => bodies.filter((body) => body.startsWith('200')).join();
    await eventually(() => expect(['first', 'later'].filter((one) => !accepted().includes(one))).toEqual([]));
    expect(accepted()).not.toMatch('SECRET');
  },
  120_000,
);

if (!hasPostgres) skipAloud('a bridge to PostgreSQL', 'it is not installed');

(hasPostgres ? it : it.skip).each([{ backlog: [] }, { backlog: ['other/5', 'acme/6'] }])(
  'a database gets each other message once if the message at its checkpoint is erased, with the backlog $backlog',
  async ({ backlog }) => {
    const database = await PostgresServer.start();
    cleanups.push(() => database.stop());
    await database.ask('CREATE TABLE readings (id serial, payload text)');
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    const dataPath = join(directory, 'data');
    const launcher = await installWith('pg', directory);
    const address = `127.0.0.1:${await freePort()}`;
    const set = {
      'mqtt.listeners.tcp.bind': address,
      'streams.sensors.filter': 'sensors/#',
      'bridges.history.url': database.url,
      'bridges.history.out': 'sensors/#',
      'bridges.history.table': 'readings',
      'bridges.history.columns.payload': `\${payload}`,
    };
    const server = new ServerProcess({ dataPath, launcher, set });
    cleanups.push(() => server.end('SIGKILL'));
    await server.ready();
    const run = (line: string) => runCommand([...line.split(' '), '--data-path', dataPath]);
    const device = await connect(`mqtt://${address}`, {});
    // One write, so that the messages have the same time, by which a bridge searches for a checkpoint that is gone.
    const publish = async (names: readonly string[]) => {
      device.stream.cork();
      const published = names.map((name) => device.publishAsync(`sensors/${name}`, name, { qos: 1 }));
      device.stream.uncork();
      await Promise.all(published);
    };
    const rowsUpTo = (last: string) =>
      eventually(async () => {
        const rows = (await database.ask('SELECT payload FROM readings ORDER BY id')).map((row) => row['payload']);
        expect(rows).toContain(last);
        return rows;
      });
    await publish(['other/0']);
    await rowsUpTo('other/0');
    await publish(['other/1', 'other/2', 'other/3', 'acme/4']);
    const stored = await rowsUpTo('acme/4');

    await database.kill();
    await publish(backlog);
    expect(await run('messages delete sensors/acme/# --yes')).toMatchObject({ code: 0 });
    await server.end();
    await database.run();
    const restarted = new ServerProcess({ dataPath, launcher, set });
    cleanups.push(() => restarted.end('SIGKILL'));
    await restarted.ready();
    await eventually(async () => expect((await run('bridges list')).stdout).toMatch(/connected/));
    await publish(['other/7']);
    expect(await rowsUpTo('other/7')).toEqual([...stored, ...backlog.slice(0, 1), 'other/7']);
  },
  120_000,
);
