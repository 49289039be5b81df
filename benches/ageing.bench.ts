// Runs a server through a year of churn, and fails if it ends larger than in its first two months. libfaketime advances
// both of its clocks in jumps. The server restarts monthly for half the year, and then runs on, so that a leak adds up.

import { execFileSync } from 'node:child_process';
import { readdirSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync, type IClientOptions } from 'mqtt';
import { Broker, robustmq } from './brokers.js';
import { freePort, poll, stop } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

const VISITS_PER_MONTH = 15;
const DEVICES_PER_VISIT = 10;
/** Long enough for the work of the timers that a jump makes due. */
const SETTLE_MS = 150;
const GROWTH_MAX = 1.15;
const SETTINGS = [
  'mqtt.presence.enabled=true',
  'streams.history.filter=history/#',
  'streams.history.retention=14d',
  'queues.idle.filter=jobs/#',
];
const ROWS = {
  heap: { title: 'Heap, MiB' },
  files: { title: 'Segment files' },
  segments: { title: 'Segments, KiB' },
  keys: { title: 'Metadata keys' },
  metadata: { title: 'Metadata files, MiB' },
} as const;
type Sizes = Record<keyof typeof ROWS, number>;

export async function run({ quick, scratch }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, 1);
  const [http, probe] = [await freePort(), await freePort()];
  const clock = fakeClock(join(scratch, 'clock'));
  const env = {
    ...clock.env,
    NODE_OPTIONS: `--require ${resolve('benches/process-probe.cjs')}`,
    BENCH_PROBE_PORT: String(probe),
  };
  const broker = await Broker.start({ ...robustmq([...SETTINGS, `http.bind=127.0.0.1:${http}`]), env });
  const pass = async (seconds: number) => {
    clock.advance(seconds);
    await poll('readiness', async () => (await get(http, '/health/ready')).ok);
    await sleep(SETTLE_MS);
  };
  const year = async () => {
    const months: Sizes[] = [];
    for (let month = 1; month <= (quick ? 2 : 12); month++) {
      if (month > 1 && month <= 6) {
        await stop(broker.process, month % 2 === 0 ? 'SIGKILL' : 'SIGTERM');
        clock.advance(7200);
        await broker.restart();
      }
      for (let visit = 0; visit < VISITS_PER_MONTH; visit++) {
        await Promise.all(
          Array.from({ length: DEVICES_PER_VISIT }, (_, n) => churn(broker.port, `${month}-${visit}-${n}`)),
        );
        for (const seconds of [600, (30 / VISITS_PER_MONTH) * 86_400, 600]) await pass(seconds);
      }
      const sizes = await measure(broker.directory, { http, probe });
      months.push(sizes);
      if (month % 2 === 0)
        for (const row of Object.keys(ROWS) as (keyof Sizes)[]) samples.recorder(String(month), 0)(row, sizes[row]);
    }
    // What each visit leaves behind gets a record of its discard. The latest 1,000 are kept on purpose.
    const records = (months.length - 2) * VISITS_PER_MONTH;
    // The metadata files are only reported, because this load does not fill the first file of the Raft log.
    const grown = (['heap', 'files', 'segments', 'keys'] as const).filter(
      (row) =>
        !(
          meanOf(months.slice(-2), row) <=
          GROWTH_MAX * meanOf(months.slice(0, 2), row) + (row === 'keys' ? records : 0)
        ),
    );
    if (grown.length > 0) throw new Error(`grown since the first two months: ${grown.join(', ')}`);
  };
  await attempt('a year', year, 900_000);
  await broker.remove();
  return { markdown: samples.byContender('Month') };
}

/** A single month is too noisy: the number of files depends on which segments have just been closed or deleted. */
const meanOf = (months: readonly Sizes[], row: keyof Sizes): number =>
  months.reduce((sum, sizes) => sum + sizes[row], 0) / months.length;

/** A device that leaves a session, a share group, a will and messages of each kind behind, and never returns. */
async function churn(port: number, id: string): Promise<void> {
  const will: IClientOptions['will'] = { topic: `history/${id}/will`, payload: Buffer.from('lost'), qos: 1 };
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, {
    clientId: id,
    clean: false,
    will,
    reconnectPeriod: 0,
  });
  await client.subscribeAsync([`device/${id}/#`, `$share/${id}/device/${id}/work`], { qos: 1 });
  const payload = Buffer.alloc(100);
  for (const state of [payload, '']) await client.publishAsync(`state/${id}`, state, { retain: true });
  await Promise.all(
    [`history/${id}`, `jobs/${id}`, `$delayed/60/device/${id}/work`].map((topic) =>
      client.publishAsync(topic, payload, { qos: 2 }),
    ),
  );
  await client.endAsync(true);
}

/** A jump of the clock would time out a connection that is kept alive. */
const get = (port: number, path: string) =>
  fetch(`http://127.0.0.1:${port}${path}`, { headers: { connection: 'close' } });

async function measure(directory: string, ports: { readonly http: number; readonly probe: number }): Promise<Sizes> {
  const sizesIn = (path: string) =>
    readdirSync(join(directory, path), { recursive: true, encoding: 'utf8' }).map(
      (name) => statSync(join(directory, path, name), { throwIfNoEntry: false })?.size ?? 0,
    );
  const sum = (values: readonly number[]) => values.reduce((a, b) => a + b, 0);
  const heap = Number(await (await get(ports.probe, '/heap')).text()) / 2 ** 20;
  const metrics = await (await get(ports.http, '/metrics')).text();
  const keys = sum([...metrics.matchAll(/^\w*meta_keys\b.* (\d+)$/gm)].map(([, count]) => Number(count)));
  const segments = sizesIn('journal/segments');
  return {
    heap,
    keys,
    files: segments.length,
    segments: sum(segments) / 1024,
    metadata: sum(sizesIn('meta')) / 2 ** 20,
  };
}

function fakeClock(file: string): { readonly env: NodeJS.ProcessEnv; advance(seconds: number): void } {
  let aheadSeconds = 0;
  const advance = (seconds: number) => {
    aheadSeconds += seconds;
    writeFileSync(`${file}.new`, `+${aheadSeconds}\n`);
    renameSync(`${file}.new`, file);
  };
  advance(0);
  const env = {
    LD_PRELOAD: execFileSync('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' }).trim(),
    FAKETIME_TIMESTAMP_FILE: file,
    FAKETIME_NO_CACHE: '1',
    FAKETIME_DONT_FAKE_MONOTONIC: '0',
    FAKETIME_DISABLE_SHM: '1',
    NO_FAKE_STAT: '1',
  };
  return { env, advance };
}
