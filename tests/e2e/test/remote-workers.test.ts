// The client's work() in processes of its own, against built servers.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, it } from '@jest/globals';
import { connect } from '../../../packages/mqtt-broker/src/client/index.js';
import { cleanUp, cleanups } from '../src/clients.js';
import { launcherOf } from '../src/earlier-server.js';
import { until } from '../src/eventually.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const LIBRARY = pathToFileURL(join(repositoryRoot, 'packages/mqtt-broker/dist/client/index.js')).href;
const KEYS = Array.from({ length: 12 }, (_, i) => `orders/${i}`);
const RELEASE_0_7 = launcherOf('323a410b');
const RELEASE_0_8 = launcherOf('b312c225');

afterEach(cleanUp);

interface Finished {
  key: string;
  number: number;
  jobId: string;
}

async function startWorker(url: string[], finished: Finished[]) {
  const child = fork(join(repositoryRoot, 'tests/e2e/remote-worker.mjs'), [LIBRARY, JSON.stringify({ url })], {
    execArgv: [],
  });
  const closed = once(child, 'close');
  const end = async (signal: NodeJS.Signals) => {
    child.kill(signal);
    return (await closed)[0];
  };
  cleanups.push(() => end('SIGKILL'));
  await new Promise((resolve) =>
    child.on('message', (message) => (message === 'started' ? resolve(message) : finished.push(message as Finished))),
  );
  return { end };
}

it('loses no job and keeps the order of each key when a worker and a broker are killed, and a broker stops', async () => {
  await using cluster = await ServingTogether.start([1, 2, 3]);
  const add = 'queues add billing --filter orders/# --strategy hash_topic --retry-delay 50ms --data-path';
  expect(await runCommand([...add.split(' '), cluster.pathOf(1)])).toMatchObject({ code: 0 });
  const from = (...nodes: number[]) => nodes.map((node) => cluster.urlOf(node));
  const finished: Finished[] = [];
  await using producer = await connect({ url: from(3), logger: {} });
  let published = 0;
  /** Adds jobs to each key, and returns when the workers are in the middle of them. */
  const publishMore = async () => {
    const before = finished.length;
    const numbers = Array.from({ length: 20 }, () => published++);
    const all = numbers.flatMap((number) => KEYS.map((topicName) => ({ topicName, payload: String(number) })));
    await Promise.all(all.map((job) => producer.publish({ ...job, qos: 1 })));
    await until(() => finished.length > before + 10);
  };
  const untilDone = () =>
    until(() => new Set(finished.map(({ key, number }) => `${key} ${number}`)).size === published * KEYS.length, {
      timeoutMs: 90_000,
    });

  const [killed, survivor] = [await startWorker(from(2, 3), finished), await startWorker(from(1, 2, 3), finished)];
  await publishMore();
  await killed.end('SIGKILL');
  await untilDone();

  await publishMore();
  await cluster.end(1, 'SIGKILL');
  await untilDone();
  await cluster.run(1);

  await publishMore();
  await cluster.end(2, 'SIGTERM');
  await untilDone();
  expect(await survivor.end('SIGTERM')).toBe(0);

  const ids = new Set(finished.map(({ key, number, jobId }) => `${key} ${number} ${jobId}`));
  expect(ids.size).toBe(published * KEYS.length);
  // A failover may repeat a run of jobs, but none may come before its predecessor.
  for (const key of KEYS) {
    const numbers = finished.filter((job) => job.key === key).map(({ number }) => number);
    expect(numbers.filter((number, i) => number > (numbers[i - 1] ?? -1) + 1)).toEqual([]);
  }
}, 240_000);

(RELEASE_0_7 === undefined ? it.skip : it)('takes no job from release 0.7, and says to upgrade it', async () => {
  await using server = await ServingTogether.prepare([1]);
  await server.run(1, { 'queues.billing.filter': 'orders/#' }, { launcher: RELEASE_0_7 ?? '' });
  await using client = await connect({ url: server.urlOf(1) });
  await client.publish({ topicName: 'orders/1', payload: '1', qos: 1 });
  const handled: unknown[] = [];
  await expect(client.work('billing', 'orders/#', (job) => handled.push(job))).rejects.toMatchObject({
    code: 'UNSUPPORTED_PROTOCOL_VERSION',
    message: expect.stringContaining('upgrade'),
  });
  expect(handled).toEqual([]);
});

(RELEASE_0_8 === undefined ? it.skip : it)(
  'works with a password function on release 0.8, which cannot renew it',
  async () => {
    await using server = await ServingTogether.prepare([1]);
    await server.run(1, { 'queues.billing.filter': 'orders/#' }, { launcher: RELEASE_0_8 ?? '' });
    await using client = await connect({ url: server.urlOf(1), password: () => 'token' });
    const handled = new Promise((resolve, reject) => client.work('billing', 'orders/#', resolve).catch(reject));
    await client.publish({ topicName: 'orders/1', payload: '1', qos: 1 });
    expect(await handled).toMatchObject({ topicName: 'orders/1' });
  },
);
