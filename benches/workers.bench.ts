// Compares work() with BullMQ on Redis with `appendfsync always`, and measures a queue with many waiting retries.

import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { findPeer, foundPeers } from './peers.js';
import { freePort, launch, stop, waitForPort } from './processes.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { redis } from './stream-servers.js';

const LIBRARY = 'packages/mqtt-broker/dist/index.js';
const ROWS = {
  many: { title: 'CPU µs per job, 50 producers' },
  one: { title: 'CPU µs per job, one producer' },
  heap: { title: '100,000 waiting retries: heap, MiB' },
  before: { title: '100,000 waiting retries: a new job has run, ms' },
  start: { title: '100,000 waiting retries: restart of the application, ms' },
  after: { title: '100,000 waiting retries: a new job has run after the restart, ms' },
} as const;
const LOADS = [
  { row: 'many', producers: 50, count: 20_000 },
  { row: 'one', producers: 1, count: 2000 },
] as const;

interface Contender {
  readonly name: string;
  readonly library: string;
  readonly redisProgram?: string;
}

type Figures = Readonly<Record<'cpu' | 'heapMib' | 'readyMs' | 'latencyMs', number>>;

export async function run({ quick, rounds, earlier, scratch }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, rounds);
  const scale = quick ? 0.01 : 1;
  const others: Contender[] = earlier ? [{ name: EARLIER, library: resolve(earlier, '../..', LIBRARY) }] : findBullMq();
  const contenders: Contender[] = [{ name: OURS, library: resolve(LIBRARY) }, ...others];
  for (const [contender, round] of interleave(contenders, rounds))
    await attempt(contender.name, async () => {
      const record = samples.recorder(contender.name, round);
      const newDirectory = (): string => mkdtempSync(join(scratch, 'queue-'));
      for (const { row, producers, count } of LOADS) {
        const load = { scenario: 'succeed', producers, count: count * scale };
        record(row, (await runApplication(contender, newDirectory(), load)).cpu);
      }
      if (contender.name !== OURS || earlier) return;
      const directory = newDirectory();
      const load = { producers: 500, count: 100_000 * scale };
      const failed = await runApplication(contender, directory, { scenario: 'fail', ...load });
      const restarted = await runApplication(contender, directory, { scenario: 'restart', ...load });
      record('heap', failed.heapMib);
      record('before', failed.latencyMs);
      record('start', restarted.readyMs);
      record('after', restarted.latencyMs);
    });
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

function findBullMq(): Contender[] {
  const prefix = process.env['BENCH_BULLMQ'] ?? join(homedir(), '.cache/robustmq/bullmq');
  const library = resolve(prefix, 'node_modules/bullmq/package.json');
  if (!existsSync(library)) {
    console.error(`SKIPPED BullMQ: run \`npm install --prefix ${prefix} bullmq ioredis\`, or set BENCH_BULLMQ.`);
    return [];
  }
  const name = `BullMQ ${JSON.parse(readFileSync(library, 'utf8')).version}`;
  foundPeers.push(name);
  return findPeer('Redis').map((peer) => ({ name: `${name} with ${peer.name}`, library, redisProgram: peer.program }));
}

async function runApplication({ library, redisProgram }: Contender, directory: string, load: object): Promise<Figures> {
  const port = await freePort();
  const server = redisProgram === undefined ? undefined : launch([redisProgram, ...redis.args(port, directory)]);
  if (server !== undefined) await waitForPort(server, port);
  const settings = JSON.stringify({ ...load, library, directory, redisPort: server && port });
  const { stdout } = await promisify(execFile)(process.execPath, ['--expose-gc', 'benches/worker-app.mjs', settings]);
  if (server !== undefined) await stop(server);
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
}
