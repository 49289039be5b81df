// The workers of examples/queue-workers, against the built server.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { freePort, repositoryRoot, ServerProcess } from '../src/server-process.js';

afterAll(cleanUp);

const EXAMPLE = join(repositoryRoot, 'examples/queue-workers');
const CLIENT = pathToFileURL(join(repositoryRoot, 'packages/mqtt-broker/dist/client/index.js')).href;
const env = { ...process.env, PYTHONPATH: join(homedir(), '.cache/robustmq/paho-2') };
const hasPaho = spawnSync('python3', ['-c', 'import paho.mqtt.enums'], { env }).status === 0;
if (!hasPaho) process.stderr.write('skipped: the Python worker, because Paho 2 is not installed\n');

function startWorker([program = '', ...args]: string[], url: string) {
  const cwd = join(repositoryRoot, 'tests/e2e'); // has MQTT.js
  const child = spawn(program, args, { cwd, env: { ...env, MQTT_URL: url }, stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const end = async (signal: NodeJS.Signals) => child.kill(signal) && (await exited)[0];
  cleanups.push(() => end('SIGKILL'));
  const next = async (): Promise<string> => {
    const { value = 'started nothing' } = await lines.next();
    return /^(started|finished)/.test(value) ? value : next();
  };
  return { next, end };
}

async function exercise(command: string[]) {
  const dataPath = mkdtempSync(join(tmpdir(), 'robustmq-workers-'));
  cleanups.push(() => rm(dataPath, { recursive: true, force: true, maxRetries: 3 }));
  const bind = `127.0.0.1:${await freePort()}`;
  const url = `mqtt://${bind}`;
  const startServer = async () => {
    const args = ['--config', join(EXAMPLE, 'robust-server.toml')];
    const server = new ServerProcess({ dataPath, args, set: { 'mqtt.listeners.tcp.bind': bind } });
    cleanups.push(() => server.end('SIGKILL'));
    await server.ready();
    return server;
  };
  const server = await startServer();
  const producer = await connect(url, { protocolVersion: 5, reconnectPeriod: 200 });
  producer.on('error', () => {});
  const publish = (topic: string, payload: string) => producer.publishAsync(topic, payload, { qos: 1 });

  await publish('jobs/slow', '{"seconds":2}');
  const killed = startWorker(command, url);
  expect(await killed.next()).toBe('started jobs/slow');
  await killed.end('SIGKILL');
  const stopped = startWorker(command, url);
  expect(await stopped.next()).toBe('started jobs/slow');
  expect([await stopped.end('SIGTERM'), await stopped.next()]).toEqual([0, 'finished jobs/slow']);

  const worker = startWorker(command, url);
  await producer.subscribeAsync('$refused/#');
  const deadLetter = new Promise((resolve) => producer.once('message', (_topic, _payload, packet) => resolve(packet)));
  await publish('jobs/bad', 'not JSON');
  for (const _attempt of [1, 2, 3]) expect(await worker.next()).toBe('started jobs/bad');
  expect(await deadLetter).toMatchObject({
    topic: '$refused/$share/workers/jobs/bad',
    properties: { userProperties: { reason: expect.stringMatching(/SyntaxError|JSONDecodeError/) } },
  });

  await server.end();
  await startServer();
  await publish('jobs/later', '{"seconds":0}');
  expect([await worker.next(), await worker.next()]).toEqual(['started jobs/later', 'finished jobs/later']);
  await producer.publishAsync('jobs/plain', '{"seconds":0}', { qos: 0 });
  expect([await worker.next(), await worker.next()]).toEqual(['started jobs/plain', 'finished jobs/plain']);
}

it.concurrent('The MQTT.js worker loses no job to a kill, a stop, a failure or a server restart', () =>
  exercise([process.execPath, '--input-type=module', '-e', readFileSync(join(EXAMPLE, 'worker.mjs'), 'utf8')]));

it.concurrent("The client's worker loses no job to a kill, a stop, a failure or a server restart", () => {
  const source = readFileSync(join(EXAMPLE, 'client-worker.mjs'), 'utf8').replace('robustmq/client', CLIENT);
  return exercise([process.execPath, '--input-type=module', '-e', source]);
});

(hasPaho ? it.concurrent : it.skip)(
  'The Paho worker loses no job to a kill, a stop, a failure or a server restart',
  () => exercise(['python3', join(EXAMPLE, 'worker.py')]),
);

it.concurrent('A producer with keys gets each order charged once through two kills of the server', async () => {
  const dataPath = mkdtempSync(join(tmpdir(), 'robustmq-orders-'));
  cleanups.push(() => rm(dataPath, { recursive: true, force: true, maxRetries: 3 }));
  const bind = `127.0.0.1:${await freePort()}`;
  const startServer = async () => {
    const started = new ServerProcess({
      dataPath,
      set: { 'mqtt.listeners.tcp.bind': bind, 'queues.billing.filter': 'orders/#' },
    });
    cleanups.push(() => started.end('SIGKILL'));
    await started.ready();
    return started;
  };
  let server = await startServer();
  await using client = await (await import(CLIENT)).connect({ url: `mqtt://${bind}`, logger: {} });
  const orders = Array.from({ length: 600 }, (_, i) => `order-${i}`);
  const publish = (id: string) => client.publish({ topicName: 'orders/new', payload: id, qos: 1, idempotencyKey: id });
  for (const half of [orders.slice(0, 300), orders.slice(300)]) {
    const calls = half.slice(0, 200).map(publish);
    await calls[0];
    const killed = server.end('SIGKILL');
    calls.push(...half.slice(200).map(publish));
    await killed;
    server = await startServer();
    await Promise.all(calls);
  }
  await publish('last');
  const charges = new Map<string, string>();
  await new Promise((resolve) =>
    client.work(
      'billing',
      'orders/#',
      ({ payload }: { payload: Buffer }, { idempotencyKey }: { idempotencyKey: string }) =>
        String(payload) === 'last' ? resolve(undefined) : charges.set(idempotencyKey, String(payload)),
    ),
  );
  expect([...charges.values()]).toEqual(orders);
});
