// Measures the CPU time of a reading on its way from a plant's stream through a centre's stream to PostgreSQL. All builds
// run side by side, and take turns after a warm-up.

import { spawnSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { hasPostgres, PostgresServer } from '../packages/storage-adapter/test/postgres-server.js';
import { installWithPg } from './bridge-targets.js';
import { Broker, LAUNCHER, robustmq, setFlags } from './brokers.js';
import { cpuMicrosecondsEach, pinToClientCore, poll } from './processes.js';
import { connectPacket, openClient, publishAll, subscribePacket } from './raw-clients.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const ROWS = {
  livePlant: { title: 'Live, at the plant, CPU µs' },
  liveCentre: { title: 'Live, at the centre, CPU µs' },
  backlogPlant: { title: 'Backlog, at the plant, CPU µs' },
  backlogCentre: { title: 'Backlog, at the centre, CPU µs' },
  rowCentre: { title: 'Live into PostgreSQL, at the centre, CPU µs' },
} as const;
const WARMUP_PASSES = 3;
const PAYLOAD_BYTES = 100;

interface Sites {
  readonly name: string;
  readonly table: string;
  readonly plant: Broker;
  readonly centre: Broker;
}

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run({ quick, rounds, scratch, earlier }: BenchContext): Promise<Report> {
  if (!hasPostgres) throw new Error('PostgreSQL is not installed');
  const count = quick ? 1000 : 30_000;
  const samples = new Samples(ROWS, rounds);
  await using database = await PostgresServer.start('fsync=off');
  pinToClientCore();
  const all = [await start(OURS, LAUNCHER, database, scratch)];
  if (earlier) all.push(await start(EARLIER, earlier, database, scratch));
  for (const [sites] of interleave(all, WARMUP_PASSES)) await pass(sites, database, count, () => {});
  for (const [sites, round] of interleave(all, rounds))
    await attempt(sites.name, () => pass(sites, database, count, samples.recorder(sites.name, round)));
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

async function start(name: string, launcher: string, database: PostgresServer, scratch: string): Promise<Sites> {
  const table = name === OURS ? 'ours' : 'earlier';
  await database.ask(`CREATE TABLE ${table} (time timestamptz, id text, n int, PRIMARY KEY (time, id))`);
  const trust = 'bridges.history.trust_origin=uns/#';
  const probe = setFlags([trust, 'bridges.history.out=a', `bridges.history.url=${database.url}`]);
  const knowsOrigins = spawnSync(launcher, ['config', 'print', ...probe]).status === 0; // 0.15.0 refuses the setting
  const stream = 'streams.uns.filter=uns/#';
  const history = Object.entries({
    url: database.url,
    out: 'uns/rows/#',
    table,
    'columns.time': `\${time}`,
    'columns.id': `\${id}`,
    'columns.n': `\${json.n}`,
  }).map(([key, value]) => `bridges.history.${key}=${value}`);
  const installed = installWithPg(launcher, mkdtempSync(join(scratch, 'server-')));
  const centre = await Broker.start(robustmq([stream, ...history, ...(knowsOrigins ? [trust] : [])], installed));
  const link = [`bridges.centre.url=mqtt://127.0.0.1:${centre.port}`, 'bridges.centre.out=uns/#'];
  return { name, table, centre, plant: await Broker.start(robustmq([stream, ...link], installed)) };
}

async function pass({ plant, centre, table }: Sites, database: PostgresServer, count: number, record: Recorder) {
  const reader = await openClient(centre.port, [connectPacket('reader', 'clean'), subscribePacket('uns/+/last')]);
  const publish = (level: string) =>
    publishAll(plant.port, {
      count,
      topic: (n) => `uns/${level}/${n === count - 1 ? 'last' : n % 1000}`,
      payload: (n) => Buffer.from(`{"n": ${n}}`.padEnd(PAYLOAD_BYTES)),
    });
  const measure = async (work: () => Promise<unknown>) =>
    (await cpuMicrosecondsEach([plant.process, centre.process], work)).map((us) => us / count);

  const [livePlant = 0, liveCentre = 0] = await measure(() => Promise.all([publish('live'), reader.read()]));
  record('livePlant', livePlant);
  record('liveCentre', liveCentre);

  centre.process.kill('SIGSTOP');
  await publish('backlog');
  const [backlogPlant = 0, backlogCentre = 0] = await measure(() => {
    centre.process.kill('SIGCONT');
    return reader.read();
  });
  record('backlogPlant', backlogPlant);
  record('backlogCentre', backlogCentre);

  await database.ask(`TRUNCATE ${table}`);
  const [, rowCentre = 0] = await measure(async () => {
    await Promise.all([publish('rows'), reader.read()]);
    const hasLast = async () => (await database.ask(`SELECT FROM ${table} WHERE n = ${count - 1}`)).length > 0;
    await poll('the last row', hasLast, 250);
  });
  record('rowCentre', rowCentre);
  await reader.disconnect();
}
