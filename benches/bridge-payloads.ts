// Measures whole jobs that read payloads, from a publisher to rows in PostgreSQL: a condition, and Sparkplug.

import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { Payload } from '../packages/bridges/src/gen/sparkplug/v1/payload.js';
import { PayloadRules } from '../packages/bridges/src/payloads/payload-rules.js';
import { PayloadStep } from '../packages/bridges/src/payloads/payload-step.js';
import { hasPostgres, PostgresServer } from '../packages/storage-adapter/test/postgres-server.js';
import { installWithPg } from './bridge-targets.js';
import { Broker, LAUNCHER, mosquitto, robustmq } from './brokers.js';
import { type Flow, findNodeRed, startNodeRed } from './node-red.js';
import { cpuMicroseconds, poll, stop } from './processes.js';
import { publishAll } from './raw-clients.js';
import { format, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave } from './section.js';

const WHEN = `\${json.celsius} > 80`;
const DEVICES = 100;
/** One message in this many meets the condition. */
const HOT_EVERY = 10;
const DOUBLE = 10;

interface Job extends Pick<Flow, 'filter' | 'table' | 'toRows'> {
  readonly title: string;
  readonly messages: number;
  readonly rowsPerMessage: number;
  readonly columns: Readonly<Record<string, string>>;
  readonly settings: readonly string[];
  readonly topic: (index: number) => string;
  readonly payload: (index: number) => Buffer;
  /** Publishes what the messages need first. It must give a row. */
  readonly prepare: (port: number) => Promise<void>;
}

function reading(index: number, bytes: number): Buffer {
  const fields: Record<string, unknown> = { celsius: (index % HOT_EVERY === 0 ? 81 : 20) + (index % 97) / 10, index };
  for (let n = 0; n < bytes / 20 - 2; n++) fields[`sensor_${100 + n}`] = 100 + ((index + n) % 900) + 0.25;
  return Buffer.from(JSON.stringify(fields));
}

function condition(bytes: number, messages: number): Job {
  const topic = (index: number) => `b/${index % DEVICES}`;
  const payloads = Array.from({ length: 1000 }, (_, index) => reading(index, bytes));
  const payload = (index: number) => payloads[index % payloads.length] as Buffer;
  return {
    title: `Condition on ${format(bytes)} bytes, rows per CPU second`,
    messages,
    rowsPerMessage: 1 / HOT_EVERY,
    filter: 'b/+',
    table: 'readings',
    columns: { time: 'time', device: '1', celsius: 'json.celsius' },
    settings: [`bridges.remote.when=${WHEN}`],
    toRows: `const { celsius } = JSON.parse(msg.payload);
      if (celsius > 80) rows.push({ time: new Date(), device: msg.topic.split('/')[1], celsius })`,
    topic,
    payload,
    prepare: (port) => publishAll(port, { count: 1, topic, payload }),
  };
}

function sparkplug(metrics: number, messages: number): Job {
  const encode = (index: number, isBirth: boolean) => {
    const timestamp = String(Date.UTC(2026, 0, 1) + index);
    const all = Array.from({ length: metrics }, (_, alias) => ({
      ...(isBirth && { name: `Line/Sensor ${alias}` }),
      alias: String(alias),
      timestamp,
      datatype: DOUBLE,
      value: { $case: 'doubleValue', value: (index + alias) / 8 },
    }));
    return Buffer.from(Payload.encode({ timestamp, metrics: all } as Payload).finish());
  };
  const topicOf = (type: string) => (index: number) => `spBv1.0/plant/${type}/node${index % DEVICES}`;
  const payloads = Array.from({ length: 1000 }, (_, index) => encode(index + 1, false));
  return {
    title: `Sparkplug with ${metrics} metrics in a message, rows per CPU second`,
    messages,
    rowsPerMessage: metrics,
    filter: 'spBv1.0/#',
    table: 'metrics',
    columns: { time: 'json.time', node: 'json.node', name: 'json.name', value: 'json.number' },
    settings: ['bridges.remote.decode=sparkplug', 'streams.births.filter=$sparkplug/certificates/#'],
    toRows: `const [, , type, edge] = msg.topic.split('/');
      const { metrics } = state.sparkplug.decodePayload(msg.payload);
      if (type === 'NBIRTH') state.aliases.set(edge, new Map(metrics.map((one) => [Number(one.alias), one.name])));
      const names = state.aliases.get(edge);
      for (const { alias, timestamp, value } of metrics)
        rows.push({ time: new Date(Number(timestamp)), node: edge, name: names.get(Number(alias)), value })`,
    topic: topicOf('NDATA'),
    payload: (index) => payloads[index % payloads.length] as Buffer,
    prepare: (port) => publishAll(port, { count: DEVICES, topic: topicOf('NBIRTH'), payload: () => encode(0, true) }),
  };
}

interface Pipeline {
  readonly name: string;
  start(job: Job, databaseUrl: string): Promise<{ readonly broker: Broker; readonly others: Broker['process'][] }>;
}

function pipelines(scratch: string): Pipeline[] {
  const launcher = installWithPg(LAUNCHER, mkdtempSync(join(scratch, 'server-')));
  const ours: Pipeline = {
    name: OURS,
    start: async ({ filter, table, columns, settings }, url) => {
      const templates = Object.entries(columns).map(([name, value]) => `columns.${name}=\${${value}}`);
      const bridge = [`url=${url}`, `out=${filter}`, `table=${table}`, ...templates].map(
        (one) => `bridges.remote.${one}`,
      );
      const all = [`streams.data.filter=${filter}`, ...bridge, ...settings];
      return { broker: await Broker.start(robustmq(all, launcher)), others: [] };
    },
  };
  const theirs = mosquitto(['max_inflight_messages 1024']).flatMap((kind) =>
    findNodeRed().map(
      (peer): Pipeline => ({
        name: `${kind.name} with ${peer.name}`,
        start: async (job, databaseUrl) => {
          const broker = await Broker.start(kind);
          const flow = { ...job, brokerPort: broker.port, databaseUrl };
          return { broker, others: [await startNodeRed(peer, flow, mkdtempSync(join(scratch, 'flow-')))] };
        },
      }),
    ),
  );
  return [ours, ...theirs];
}

/** Runs the job twice, and measures the second, warm run. */
async function rowsPerCpuSecond(job: Job, pipeline: Pipeline, database: PostgresServer): Promise<number> {
  await database.ask(`DROP TABLE IF EXISTS readings, metrics, robustmq_places;
    CREATE TABLE readings (time timestamptz NOT NULL, device text NOT NULL, celsius float8 NOT NULL);
    CREATE TABLE metrics (time timestamptz NOT NULL, node text NOT NULL, name text NOT NULL, value float8 NOT NULL)`);
  const { broker, others } = await pipeline.start(job, database.url);
  const stored = async () => Number((await database.ask(`SELECT count(*) FROM ${job.table}`))[0]?.['count']);
  let total = -1;
  // The flow misses what is published before it has subscribed.
  await poll('a first row', () => job.prepare(broker.port).then(async () => (await stored()) > 0), 500);
  await job.prepare(broker.port);
  const isSettled = async () => {
    const before = total;
    total = await stored();
    return total === before;
  };
  await poll('the rows of the preparation', isSettled, 500);
  const rows = job.messages * job.rowsPerMessage;
  const run = async () => {
    total += rows;
    await publishAll(broker.port, { count: job.messages, topic: job.topic, payload: job.payload });
    await poll('all rows', async () => (await stored()) >= total, 200);
  };
  await run();
  const cpuUs = await cpuMicroseconds([broker.process, ...others], run);
  await Promise.all([broker.remove(), ...others.map((one) => stop(one))]);
  return (rows / cpuUs) * 1e6;
}

/** Returns the CPU time of the step alone, for one message. */
function conditionMicroseconds(count: number): number {
  const step = new PayloadStep(PayloadRules.of({ out: ['b/+'], when: WHEN }) as PayloadRules, () => {});
  const messages = Array.from({ length: 1000 }, (_, index) => ({
    source: 'b/1',
    topic: 'b/1',
    wildcards: ['1'],
    retain: false,
    properties: {},
    publishedAtMs: 0,
    payload: reading(index, 200),
  }));
  const run = () => {
    for (let left = count; left > 0; left -= messages.length) for (const one of messages) step.apply(one, true);
  };
  run();
  const before = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

export async function measurePayloadJobs({ quick, rounds, scratch }: BenchContext): Promise<string> {
  const scale = quick ? 0.02 : 1;
  const line = `- \`when\` on 200 bytes, by itself: ${format(conditionMicroseconds(200_000 * scale))} µs of CPU time`;
  if (!hasPostgres) return line;
  const jobs = [
    condition(200, 100_000 * scale),
    condition(4000, 20_000 * scale),
    sparkplug(5, 40_000 * scale),
    sparkplug(200, 2000 * scale),
  ];
  const samples = new Samples(
    Object.fromEntries(jobs.map(({ title }) => [title, { title, better: 'higher' } as const])),
    rounds,
  );
  const database = await PostgresServer.start();
  for (const [pipeline, round] of interleave(pipelines(scratch), rounds))
    for (const job of jobs)
      await attempt(pipeline.name, async () =>
        samples.recorder(pipeline.name, round)(job.title, await rowsPerCpuSecond(job, pipeline, database)),
      );
  await database.stop();
  return `${samples.byRow()}\n\n${line}`;
}
