// Services that use `robustmq/client` with short tokens and under quotas, while they and the nodes are redeployed.
//
// Invariants:
//   - Restarts of nodes and expiring tokens reject no publish, and abort, repeat or reorder no job.
//   - Whatever happens to other workers, a free worker gets a runnable job within a bounded time.
//   - A large message disconnects no other client of its account.
//   - A job that ends its process becomes the only dead letter, and every other accepted job runs.

import { createHmac } from 'node:crypto';
import type { Client, connect as connectClient, WorkHandler } from '@robustmq/mqtt-broker/client';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { type Cluster, IDENTICAL, times } from '../cluster.js';
import { form, heal } from '../healing.js';
import { Machine, type SimProcess } from '../runtime/machine.js';
import { spawn } from '../runtime/program.js';
import { type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

const SECRET = 'a-token-secret-of-this-simulation-0123456789';
const KEY_FILE = '/etc/jwt.key';
const SETTINGS = {
  'mqtt.auth.jwt.key_file': KEY_FILE,
  'mqtt.auth.jwt.algorithms': ['HS256'],
  'mqtt.acl.share_rules': ['allow subscribe #'],
  'queues.keyed.filter': 'keyed/#',
  'queues.keyed.strategy': 'hash_topic',
  'queues.mixed.filter': 'mixed/#',
  'queues.mixed.max_deliveries': 3,
  'quotas.team.users': ['team'],
  'quotas.team.messages_per_second': 8,
  'quotas.team.bytes_per_second': 2_000,
  'quotas.team.stored_per_day': '1MiB',
};
const KEYS = 4;
/** Without a suspect, and with those of two lost connections. */
const START_MS_MAX = [3_000, 13_000] as const;

interface Service {
  readonly client: Client;
  readonly process: SimProcess;
}

class Team {
  readonly stage: Stage;
  readonly cluster: Cluster;
  readonly #machine: Machine;

  constructor(stage: Stage, cluster: Cluster) {
    this.stage = stage;
    this.cluster = cluster;
    this.#machine = new Machine(stage.run.runtime, 'services', cluster.newAddress());
  }

  /** Starts a process that prefers a random broker. */
  async start(): Promise<Service> {
    const { client: bundle, prng, run } = this.stage;
    assert(bundle !== undefined, 'the job names the bundle of the client');
    const urls = this.cluster.with('broker').map(({ name }) => `mqtt://${name}`);
    const first = prng.between(0, urls.length - 1);
    const seconds = prng.pick([6, 15, 3_600]);
    return await new Promise((resolve, reject) => {
      const onLoaded = (connect: typeof connectClient) =>
        connect({
          url: [...urls.slice(first), ...urls.slice(0, first)],
          username: 'team',
          password: () => this.#token(seconds),
        }).then((client) => resolve({ client, process }), reject);
      const process = spawn(this.#machine, bundle, { args: [], globals: { onLoaded } });
      process.onLine = (line) => run.say(`service ${process.pid}`, line);
      process.events.on('uncaughtException', run.violate);
    });
  }

  async work(queue: string, handlerIn: (process: SimProcess) => WorkHandler): Promise<Service> {
    const service = await this.start();
    const started = service.client.work(queue, `${queue}/#`, handlerIn(service.process), { concurrency: 8 });
    await Promise.race([started, service.process.exited]);
    return service;
  }

  #token(seconds: number): string {
    const claims = { sub: 'team', exp: Math.ceil(this.#machine.wallTime() / 1000) + seconds };
    const signed = [{ alg: 'HS256' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'));
    return [...signed, createHmac('sha256', SECRET).update(signed.join('.')).digest('base64url')].join('.');
  }
}

const add = ({ client }: Service, topicName: string, payload = ''): Promise<void> =>
  client.publish({ topicName, payload, qos: 1 });

async function restartNodesUnderKeyedJobs(team: Team): Promise<void> {
  const { cluster } = team;
  const { run, prng } = team.stage;
  /** The next version of each key, which advances when a job ends. */
  const versions = new Map<string, number>();
  let [added, started, isOver] = [0, 0, false];
  const handlerIn =
    (process: SimProcess): WorkHandler =>
    async ({ topicName, payload }, { signal }) => {
      const expected = versions.get(topicName) ?? 0;
      started++;
      if (Number(payload) !== expected) run.violate(`version ${payload} of ${topicName} starts instead of ${expected}`);
      await process.passed(prng.pick([5, 5, 200, 1_500]), 'script');
      if (signal.aborted) run.violate(`version ${payload} of ${topicName} is aborted: ${signal.reason}`);
      versions.set(topicName, expected + 1);
    };
  const services = await Promise.all([team.start(), team.work('keyed', handlerIn), team.work('keyed', handlerIn)]);
  const addNext = () => add(services[0], `keyed/${added % KEYS}`, String(Math.floor(added++ / KEYS)));
  const produce = async () => {
    while (!isOver) await Promise.all([...Array.from({ length: prng.pick([1, 20]) }, addNext), run.pause(1_500)]);
  };
  const produced = produce().catch(run.violate);
  await add(await team.start(), 'upload', labelledPayload('upload', 200_000));
  for (const node of cluster.with('broker')) {
    await run.pause(prng.between(0, 3_000));
    run.tell(node.name, 'restarts');
    const start = node.hold('SIGTERM');
    await node.server?.exited;
    start();
    await heal(cluster);
  }
  isOver = true;
  await produced;
  await run.expect('all keyed jobs run', () => started >= added, WAIT_MS_MAX);
  await Promise.all(services.map(({ client }) => client.close()));
  await run.expect('each keyed job has run once', () => started === added);
  run.count('keyed jobs', added);
}

async function loseWorkers(team: Team): Promise<void> {
  const { run, prng } = team.stage;
  const producer = await team.start();
  const holders = new Map<string, SimProcess>();
  const done = new Set<string>();
  let areLongJobsOver = false;
  const handlerIn =
    (process: SimProcess): WorkHandler =>
    async ({ topicName }) => {
      holders.set(topicName, process);
      while (topicName.includes('long') && !areLongJobsOver) await process.passed(500, 'script');
      await process.passed(prng.between(1, 300), 'script');
      if (topicName.includes('poison')) process.end(1);
      else done.add(topicName);
    };
  const jobs: string[] = [];
  const addJob = async (kind: string): Promise<string> => {
    const topicName = `mixed/${kind}/${jobs.length}`;
    jobs.push(topicName);
    await add(producer, topicName);
    return topicName;
  };
  const supervise = async (): Promise<void> => {
    const { process } = await team.work('mixed', handlerIn);
    void process.exited.then(() => run.pause(500).then(supervise).catch(run.violate));
  };
  await Promise.all([supervise(), supervise(), supervise()]);
  for (let count = prng.between(4, 7); count > 0; count--) await addJob('long');
  for (const withinMs of START_MS_MAX) {
    const areRunning = () => jobs.every((job) => done.has(job) || holders.get(job)?.isRunning);
    await run.expect('the long jobs run', areRunning, withinMs);
    run.tell('services', 'a worker is killed');
    holders.get(at(jobs, 0))?.end('SIGKILL');
    await run.pause(prng.between(2_500, 4_000));
    const added = await Promise.all(Array.from({ length: 6 }, () => addJob('short')));
    await run.expect('free workers start new jobs', () => added.every((job) => holders.has(job)), withinMs);
  }
  areLongJobsOver = true;
  await Promise.all([addJob('short'), add(producer, 'mixed/poison'), addJob('short'), addJob('short')]);
  const letters = async (): Promise<string[]> => {
    const { text } = await team.cluster.node(1).command('queues dead-letters mixed', { isQuiet: true });
    return text.match(/\bmixed\/\S+/g) ?? [];
  };
  await run.until(async () => (await letters()).length > 0, 2 * WAIT_MS_MAX, 5_000);
  await run.expect('all other jobs end', () => jobs.every((job) => done.has(job)), WAIT_MS_MAX);
  const topics = await letters();
  await run.expect(`only the poison job is a dead letter, not [${topics}]`, () => String(topics) === 'mixed/poison');
}

const remoteWorkers: Scenario = async (stage) => {
  const nodes = stage.prng.pick([IDENTICAL, IDENTICAL, [...times(3, 'meta', 'journal'), ...times(2, 'broker')]]);
  const settings = { ...SETTINGS, 'mqtt.cluster.message_shards': stage.prng.pick([1, 2]) };
  const { cluster } = stage.install({ nodes, settings });
  for (const { machine } of cluster.nodes) machine.disk.put(KEY_FILE, SECRET);
  await form(cluster);
  const team = new Team(stage, cluster);
  const phases = [restartNodesUnderKeyedJobs, loseWorkers];
  for (const phase of stage.prng.chance(0.5) ? phases : phases.toReversed()) await phase(team);
};

export const REMOTE_WORKERS: Readonly<Record<string, Scenario>> = { 'remote-workers': remoteWorkers };
