// The application of workers.bench.ts: a producer and a worker in one process. It prints its figures as JSON.

import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

const { scenario, library, directory, redisPort, count, producers } = JSON.parse(process.argv[2]);
const PAYLOAD = 'x'.repeat(200);
const CONCURRENCY = 16;

let onHandled = () => {};
const queue = await (redisPort === undefined ? openBroker() : openBullMq());
const figures = await { succeed, fail, restart: newJob }[scenario]();
await queue.close();
console.log(JSON.stringify(figures));

function handle(name) {
  onHandled();
  if (name === 'jobs/failing') throw new Error('the endpoint is down');
}

async function openBroker() {
  const { createBroker } = await import(pathToFileURL(library).href);
  const broker = await createBroker({ directory });
  const options = { concurrency: CONCURRENCY, retryDelayMs: 3_600_000 };
  await broker.work('jobs', 'jobs/#', async ({ topicName }) => handle(topicName), options);
  return {
    add: (topicName) => broker.publish({ topicName, payload: PAYLOAD, qos: 1 }),
    serverCpuMicroseconds: () => 0,
    close: () => broker.close(),
  };
}

async function openBullMq() {
  const require = createRequire(library);
  // biome-ignore lint/correctness/noUndeclaredDependencies: they are installed outside the repository
  const [{ Queue, Worker }, Redis] = [require('bullmq'), require('ioredis')];
  const connection = { host: '127.0.0.1', port: redisPort };
  const jobs = new Queue('jobs', { connection, defaultJobOptions: { attempts: 10, removeOnComplete: true } });
  const worker = new Worker('jobs', async ({ name }) => handle(name), { connection, concurrency: CONCURRENCY });
  const redis = new Redis(connection);
  return {
    add: (name) => jobs.add(name, PAYLOAD),
    serverCpuMicroseconds: async () => {
      const times = [...(await redis.info('cpu')).matchAll(/^used_cpu_(?:sys|user):([\d.]+)/gm)];
      return times.reduce((sum, [, seconds]) => sum + 1e6 * seconds, 0);
    },
    close: () => Promise.all([worker.close(), jobs.close(), redis.quit()]),
  };
}

/** Adds jobs, and waits until each has run. Each producer waits for one job to be stored before it adds the next. */
async function runJobs(name, total) {
  let [added, handled] = [0, 0];
  const done = new Promise((resolve) => {
    onHandled = () => ++handled === total && resolve();
  });
  const produce = async () => {
    while (added++ < total) await queue.add(name);
  };
  await Promise.all([done, ...Array.from({ length: producers }, produce)]);
}

async function cpuMicroseconds() {
  const { user, system } = process.cpuUsage();
  return user + system + (await queue.serverCpuMicroseconds());
}

async function succeed() {
  await runJobs('jobs/warm-up', count / 2);
  const before = await cpuMicroseconds();
  await runJobs('jobs/measured', count);
  return { cpu: ((await cpuMicroseconds()) - before) / count };
}

async function fail() {
  const heapBytes = () => {
    globalThis.gc();
    return process.memoryUsage().heapUsed;
  };
  const before = heapBytes();
  await runJobs('jobs/failing', count);
  return { ...(await newJob()), heapMib: (heapBytes() - before) / 2 ** 20 };
}

async function newJob() {
  const readyMs = performance.now();
  await runJobs('jobs/new', 1);
  return { readyMs, latencyMs: performance.now() - readyMs };
}
