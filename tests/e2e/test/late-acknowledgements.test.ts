// MQTT.js sends PUBACK when its handler finishes, on the connection that it has by then.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf } from '../src/earlier-server.js';
import { publish, subscribe } from '../src/queued-traffic.js';
import { freePort, type ServerOptions, ServerProcess } from '../src/server-process.js';

const JOBS = ['a', 'b', 'c', 'd'];
const launcher = launcherOf('b312c225') ?? ''; // 0.8.0

afterEach(cleanUp);

/** The worker has acknowledged `a`, and is inside the handler of `b`. */
async function withBusyWorker() {
  const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-late-'));
  cleanups.push(() => rm(dataPath, { recursive: true, force: true }));
  const address = `127.0.0.1:${await freePort()}`;
  const url = `mqtt://${address}`;
  const start = async (options: ServerOptions = {}) => {
    const server = new ServerProcess({ dataPath, set: { 'mqtt.listeners.tcp.bind': address }, ...options });
    cleanups.push(() => server.end('SIGKILL'));
    await server.ready();
    return server;
  };
  const server = await start();
  const { client, until } = await subscribe(url, 'jobs', DASHBOARD);
  await publish(url, 'jobs', JOBS.slice(0, 1));
  await until(({ length }) => length === 1);
  await client.publishAsync('after the acknowledgement', '', { qos: 1 });
  client.on('error', () => {});
  const started = new Promise<() => void>((resolve) => {
    client.handleMessage = (_, done) => resolve(done);
  });
  await publish(url, 'jobs', JOBS.slice(1));
  return { url, start, server, client, finish: await started };
}

const queued = async (url: string) => (await resume(url)).until((payloads) => payloads.includes('d'));

it.each([
  ['SIGTERM', ['c', 'd']],
  ['SIGKILL', ['b', 'c', 'd']],
] as const)('a late PUBACK after %s leaves %j queued', async (signal, expected) => {
  const { url, start, server, client, finish } = await withBusyWorker();
  await server.end(signal);
  await start();
  client.stream.destroy();
  await new Promise((resolve) => client.connect().once('message', resolve));
  finish();
  await new Promise((resolve) => client.stream.write(Buffer.of(0xe0, 0), resolve)); // DISCONNECT
  expect((await queued(url)).filter((job) => job !== 'a' || signal === 'SIGTERM')).toEqual(expected); // a crash may repeat it
});

(launcher ? it : it.skip)('0.8.0 opens the saved state, which does not apply after it has delivered', async () => {
  const { url, start, server } = await withBusyWorker();
  await server.end();
  const earlier = await start({ launcher });
  const { client, until } = await resume(url);
  expect(await until((payloads) => payloads.includes('d'))).toEqual(['b', 'c', 'd']);
  await client.endAsync();
  await earlier.end();
  expect(earlier.lines.filter(({ level }) => level === 'error')).toEqual([]);
  await start();
  await publish(url, 'jobs', ['d']);
  expect(await queued(url)).toEqual(['d']);
});
