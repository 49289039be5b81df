// Measures the CPU time of a reading on its way from a plant's stream through a centre's stream to PostgreSQL. All builds
// run at the same time on one core, so that a change in the machine's speed affects them equally.

import { spawnSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { hasPostgres, PostgresServer } from '../packages/storage-adapter/test/postgres-server.js';
import { installWithPg } from './bridge-targets.js';
import { Broker, LAUNCHER, robustmq, setFlags } from './brokers.js';
import { cpuMicrosecondsEach, pinToClientCore, poll } from './processes.js';
import { connectPacket, openClient, publishAll, publishPacket, subscribePacket } from './raw-clients.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { type BenchContext, inRoundOrder, type Report } from './section.js';

const ROWS = {
  livePlant: { title: 'Live, at the plant, CPU µs' },
  liveCentre: { title: 'Live, at the centre, CPU µs' },
  backlogPlant: { title: 'Backlog, at the plant, CPU µs' },
  backlogCentre: { title: 'Backlog, at the centre, CPU µs' },
  plainPlant: { title: 'Outside a stream, at the plant, CPU µs' },
  qos0Plant: { title: 'QoS 0 outside a stream, at the plant, CPU µs' },
  qos0Centre: { title: 'QoS 0 outside a stream, at the centre, CPU µs' },
  rowCentre: { title: 'Live into PostgreSQL, at the centre, CPU µs' },
} as const;
const WARMUP_PASSES = 4;
const PAYLOAD_BYTES = 100;
/** Few enough that no QoS 0 message is dropped. */
const BURST = 500;

interface Sites {
  readonly name: string;
  readonly table: string;
  readonly plant: Broker;
  readonly centre: Broker;
}

type Values = Promise<(readonly [keyof typeof ROWS, number])[]>;

export async function run({ quick, rounds, scratch, earlier }: BenchContext): Promise<Report> {
  if (!hasPostgres) throw new Error('PostgreSQL is not installed');
  const count = quick ? 1000 : 10_000;
  const samples = new Samples(ROWS, rounds);
  await using database = await PostgresServer.start('fsync=off');
  pinToClientCore();
  const all = [await start(OURS, LAUNCHER, database, scratch)];
  if (earlier) all.push(await start(EARLIER, earlier, database, scratch));
  for (let round = -WARMUP_PASSES; round < rounds; round++)
    for (const step of [live, backlog, plain, qos0, rows])
      await Promise.all(
        inRoundOrder(all, round).map(async (sites) => {
          const values = await step(sites, count, database);
          if (round >= 0) for (const [row, us] of values) samples.recorder(sites.name, round)(row, us);
        }),
      );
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
  const link = [`bridges.centre.url=mqtt://127.0.0.1:${centre.port}`, 'bridges.centre.out=#'];
  return { name, table, centre, plant: await Broker.start(robustmq([stream, ...link], installed)) };
}

const topicOf = (prefix: string, n: number, count: number) =>
  `${prefix}/${n % count === count - 1 ? 'last' : n % 1000}`;
const payloadOf = (n: number) => Buffer.from(`{"n": ${n}}`.padEnd(PAYLOAD_BYTES));

const publish = ({ plant }: Sites, prefix: string, count: number) =>
  publishAll(plant.port, { count, topic: (n) => topicOf(prefix, n, count), payload: payloadOf });

/** `work` gets a wait for the next topic that ends with `last`. Returns the CPU time of each message at both sites. */
async function measure(
  { plant, centre }: Sites,
  count: number,
  work: (arrival: () => Promise<unknown>) => Promise<unknown>,
  prepare?: () => Promise<void>,
) {
  const reader = await openClient(centre.port, [connectPacket('reader', 'clean'), subscribePacket('+/+/last')]);
  await prepare?.();
  const [atPlant = 0, atCentre = 0] = await cpuMicrosecondsEach([plant.process, centre.process], () =>
    work(() => reader.read()),
  );
  await reader.disconnect();
  return { atPlant: atPlant / count, atCentre: atCentre / count };
}

async function live(sites: Sites, count: number): Values {
  const used = await measure(sites, count, (arrival) => Promise.all([publish(sites, 'uns/live', count), arrival()]));
  return [
    ['livePlant', used.atPlant],
    ['liveCentre', used.atCentre],
  ];
}

async function backlog(sites: Sites, count: number): Values {
  const resume = (arrival: () => Promise<unknown>) => {
    sites.centre.process.kill('SIGCONT');
    return arrival();
  };
  const used = await measure(sites, count, resume, () => {
    sites.centre.process.kill('SIGSTOP');
    return publish(sites, 'uns/backlog', count);
  });
  return [
    ['backlogPlant', used.atPlant],
    ['backlogCentre', used.atCentre],
  ];
}

async function plain(sites: Sites, count: number): Values {
  const used = await measure(sites, count, (arrival) => Promise.all([publish(sites, 'plain/qos1', count), arrival()]));
  return [['plainPlant', used.atPlant]];
}

async function qos0(sites: Sites, count: number): Values {
  const publisher = await openClient(sites.plant.port, [connectPacket('publisher', 'clean')]);
  const burst = Array.from({ length: BURST }, (_, n) =>
    publishPacket(topicOf('plain/qos0', n, BURST), undefined, payloadOf(n)),
  );
  const used = await measure(sites, count, async (arrival) => {
    for (let sent = 0; sent < count; sent += BURST) {
      publisher.socket.write(Buffer.concat(burst));
      await arrival();
    }
  });
  await publisher.disconnect();
  return [
    ['qos0Plant', used.atPlant],
    ['qos0Centre', used.atCentre],
  ];
}

async function rows(sites: Sites, count: number, database: PostgresServer): Values {
  await database.ask(`TRUNCATE ${sites.table}`);
  const hasLast = async () => (await database.ask(`SELECT FROM ${sites.table} WHERE n = ${count - 1}`)).length > 0;
  const used = await measure(sites, count, async (arrival) => {
    await Promise.all([publish(sites, 'uns/rows', count), arrival()]);
    await poll('the last row', hasLast, 250);
  });
  return [['rowCentre', used.atCentre]];
}
