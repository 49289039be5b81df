// The application of workers.bench.ts: a producer and a worker in one process. It prints its figures as JSON.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

const { scenario, kind, library, directory, port, serverPid, count, producers } = JSON.parse(process.argv[2]);
const PAYLOAD = 'x'.repeat(200);
const CONCURRENCY = 16;

let onHandled = () => {};
const queue = await { embedded: openBroker, client: openClient, bullmq: openBullMq, nats: openNats }[kind]();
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
    close: () => broker.close(),
  };
}

async function openClient() {
  const { connect } = await import(pathToFileURL(library).href);
  const client = await connect({ url: `mqtt://127.0.0.1:${port}` });
  await client.work('jobs', 'jobs/#', async ({ topicName }) => handle(topicName), { concurrency: CONCURRENCY });
  return { add: (topicName) => client.publish({ topicName, payload: PAYLOAD, qos: 1 }), close: () => client.close() };
}

/** Loads a package that is installed outside the repository. */
function peerPackage(name) {
  return createRequire(library)(name);
}

async function openBullMq() {
  const { Queue, Worker } = peerPackage('bullmq');
  const connection = { host: '127.0.0.1', port };
  const jobs = new Queue('jobs', { connection, defaultJobOptions: { attempts: 10, removeOnComplete: true } });
  const worker = new Worker('jobs', async ({ name }) => handle(name), { connection, concurrency: CONCURRENCY });
  return { add: (name) => jobs.add(name, PAYLOAD), close: () => Promise.all([worker.close(), jobs.close()]) };
}

async function openNats() {
  const { jetstream, jetstreamManager } = peerPackage('@nats-io/jetstream');
  const connection = await peerPackage('@nats-io/transport-node').connect({ servers: `127.0.0.1:${port}` });
  const [manager, streams] = [await jetstreamManager(connection), jetstream(connection)];
  await manager.streams.add({ name: 'jobs', subjects: ['jobs.>'], storage: 'file', retention: 'workqueue' });
  await manager.consumers.add('jobs', { durable_name: 'workers', ack_policy: 'explicit' });
  const callback = (message) => {
    handle(message.subject);
    message.ack();
  };
  const consumer = await streams.consumers.get('jobs', 'workers');
  const messages = await consumer.consume({ max_messages: CONCURRENCY, callback });
  return {
    add: (name) => streams.publish(name.replace('/', '.'), PAYLOAD),
    close: () => messages.close().then(() => connection.close()),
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

/** Includes the server, whose times are in ticks of 10 ms. */
function cpuMicroseconds() {
  const { user, system } = process.cpuUsage();
  if (serverPid === undefined) return user + system;
  const fields = readFileSync(`/proc/${serverPid}/stat`, 'utf8').split(') ').at(-1).split(' ');
  return user + system + 10_000 * (Number(fields[11]) + Number(fields[12]));
}

async function succeed() {
  await runJobs('jobs/warm-up', count / 2);
  const [before, startMs] = [cpuMicroseconds(), performance.now()];
  await runJobs('jobs/measured', count);
  return { cpu: (cpuMicroseconds() - before) / count, rate: (1000 * count) / (performance.now() - startMs) };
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
