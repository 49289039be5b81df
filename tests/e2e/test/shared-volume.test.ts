// Servers of different machines on one network file system, and a damaged join.json.

import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, received } from '../src/clients.js';
import { freePort, repositoryRoot, type ServerOptions, ServerProcess } from '../src/server-process.js';

afterAll(cleanUp);

async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-volume-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  return directory;
}

function start(options: ServerOptions): ServerProcess {
  const server = new ServerProcess(options);
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

function startOn(machine: string, dataPath: string): ServerProcess {
  const preload = join(repositoryRoot, 'tests/e2e/network-machine.mjs');
  return start({ dataPath, env: { TEST_BOOT_ID: machine.repeat(8), NODE_OPTIONS: `--import=${preload}` } });
}

/** Omits the locks, which a paused process may still remove. */
async function snapshot(directory: string) {
  const names = (await readdir(directory, { recursive: true })).filter((name) => !name.includes('LOCK-')).sort();
  return await Promise.all(names.map(async (name) => [name, (await stat(join(directory, name))).mtimeMs]));
}

it.concurrent('a second machine is refused, and takes over from a paused server, which writes nothing more', async () => {
  const dataPath = await newDirectory();
  const first = startOn('a', dataPath);
  const url = `mqtt://${(await first.ready()).mqtt}`;
  const session = { clientId: 'worker', clean: false, reconnectPeriod: 0 };
  const worker = await connect(url, session);
  await worker.subscribeAsync('jobs', { qos: 1 });
  await worker.endAsync();

  const { mtimeMs } = await stat(dataPath);
  const refused = startOn('b', dataPath);
  expect((await refused.exited).code).toBe(69);
  expect(refused.transcript()).toContain(`in use by process ${first.pid} of another machine`);
  expect((await stat(dataPath)).mtimeMs).toBe(mtimeMs);

  const publisher = await connect(url, { reconnectPeriod: 0 });
  publisher.on('error', () => {});
  await publisher.publishAsync('jobs', 'before', { qos: 1 });
  first.signal('SIGSTOP');
  let isAcknowledged = false;
  publisher.publish('jobs', 'during', { qos: 1 }, (error) => {
    isAcknowledged = !error;
  });

  const successor = startOn('b', dataPath);
  const back = mqtt.connect(`mqtt://${(await successor.ready()).mqtt}`, session);
  await received(back).until((payloads) => payloads.includes('before'));
  await back.endAsync();
  expect(successor.transcript()).toContain('waiting for the lock');
  expect(await successor.end()).toBe(0);

  const before = await snapshot(dataPath);
  first.signal('SIGCONT');
  expect((await first.exited).code).toBe(69);
  expect(first.transcript()).toContain('has lost its lock');
  expect([await snapshot(dataPath), isAcknowledged]).toEqual([before, false]);
}, 120_000);

it.concurrent('a container with another mount is refused by the file lock, and starts after a crash', async () => {
  const dataPath = await newDirectory();
  const first = start({ dataPath });
  await first.ready();
  first.signal('SIGSTOP');
  // Its locks as that container sees them: silent, and with a pid that it does not have.
  for (const name of await readdir(dataPath, { recursive: true })) {
    if (!name.includes('LOCK-')) continue;
    await rm(join(dataPath, name));
    await writeFile(join(dataPath, name.replace(/LOCK-.*/, 'LOCK-4194305-1-aaaaaaaa-1')), '');
  }
  const read = () => readFile(join(dataPath, 'admin.token'), 'utf8'); // the first file that a start writes
  const before = await read();
  const refused = startOn('a', dataPath);
  await expect(refused.ready()).rejects.toThrow(/ended with 69.*through another mount/s);
  expect(await read()).toEqual(before);
  await first.end('SIGKILL');
  await startOn('a', dataPath).ready();
}, 120_000);

it.concurrent('a damaged join.json is reported and rebuilt, and founds no cluster', async () => {
  const dataPath = await newDirectory();
  const address = `127.0.0.1:${await freePort()}`;
  const options = { dataPath, env: { ROBUSTMQ_GRPC__SECRET: 'the secret of the test' }, set: { 'grpc.bind': address } };
  const run = async () => {
    const server = start({ ...options, args: ['--join', address, '--bootstrap'] });
    await server.ready();
    await server.end();
    const { id, cluster_id, assignment } = JSON.parse(await readFile(join(dataPath, 'join.json'), 'utf8'));
    const identity = await readFile(join(dataPath, 'identity.json'), 'utf8');
    return { log: server.transcript(), ids: [id, cluster_id, assignment.node_id, identity] };
  };
  const { ids } = await run();
  await writeFile(join(dataPath, 'join.json'), '{"id": "');
  const withoutList = start(options);
  expect((await withoutList.exited).code).toBe(78);
  expect(withoutList.transcript()).toMatch(/join\.json is damaged.*with its --join list/);
  expect(await run()).toEqual({ ids, log: expect.stringContaining('join.json is damaged') });
}, 120_000);
