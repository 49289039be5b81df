// Compares work(), embedded and against a server, with BullMQ and nats.js on servers that sync every write. Also measures
// a queue with many waiting retries.

import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { robustmq } from './brokers.js';
import { findNats, findPeer } from './peers.js';
import { freePort, launch, stop, waitForPort } from './processes.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { nats, redis } from './stream-servers.js';

const LIBRARY = 'packages/mqtt-broker/dist/index.js';
const CLIENT = 'packages/mqtt-broker/dist/client/index.js';
const ROWS = {
  many: { title: 'Embedded: CPU µs per job, 50 producers' },
  one: { title: 'Embedded: CPU µs per job, one producer' },
  manyRate: { title: 'Remote: jobs/s, 50 producers', better: 'higher' },
  oneRate: { title: 'Remote: jobs/s, one producer', better: 'higher' },
  manyCpu: { title: 'Remote: CPU µs per job, 50 producers' },
  oneCpu: { title: 'Remote: CPU µs per job, one producer' },
  heap: { title: '100,000 waiting retries: heap, MiB' },
  before: { title: '100,000 waiting retries: a new job has run, ms' },
  start: { title: '100,000 waiting retries: restart of the application, ms' },
  after: { title: '100,000 waiting retries: a new job has run after the restart, ms' },
} as const;
const LOADS = [
  { row: 'many', producers: 50, count: 20_000 },
  { row: 'one', producers: 1, count: 2000 },
] as const;

/** How the application reaches its queue. */
interface Setup {
  readonly kind: 'embedded' | 'client' | 'bullmq' | 'nats';
  readonly library: string;
  readonly server?: (port: number, directory: string) => readonly string[] | Promise<readonly string[]>;
}

interface Contender {
  readonly name: string;
  readonly setups: readonly Setup[];
}

type Figures = Readonly<Record<'cpu' | 'rate' | 'heapMib' | 'readyMs' | 'latencyMs', number>>;

const REMOTE: Setup = {
  kind: 'client',
  library: resolve(CLIENT),
  server: robustmq(['queues.jobs.filter=jobs/#']).command,
};

export async function run({ quick, rounds, earlier, scratch }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, rounds);
  const scale = quick ? 0.01 : 1;
  const embedded: Setup = { kind: 'embedded', library: resolve(LIBRARY) };
  const others: Contender[] = earlier
    ? [{ name: EARLIER, setups: [{ ...embedded, library: resolve(earlier, '../..', LIBRARY) }] }]
    : [...findBullMq(), ...findNatsJs()];
  const contenders: Contender[] = [{ name: OURS, setups: [embedded, REMOTE] }, ...others];
  for (const [{ name, setups }, round] of interleave(contenders, rounds))
    await attempt(name, async () => {
      const record = samples.recorder(name, round);
      const newDirectory = (): string => mkdtempSync(join(scratch, 'queue-'));
      for (const setup of setups)
        for (const { row, producers, count } of LOADS) {
          const load = { scenario: 'succeed', producers, count: count * scale };
          const { cpu, rate } = await runApplication(setup, newDirectory(), load);
          if (setup.kind !== 'client') record(row, cpu);
          if (setup.kind === 'embedded') continue;
          record(`${row}Rate`, rate);
          record(`${row}Cpu`, cpu);
        }
      if (name !== OURS || earlier) return;
      const directory = newDirectory();
      const load = { producers: 500, count: 100_000 * scale };
      const failed = await runApplication(embedded, directory, { scenario: 'fail', ...load });
      const restarted = await runApplication(embedded, directory, { scenario: 'restart', ...load });
      record('heap', failed.heapMib);
      record('before', failed.latencyMs);
      record('start', restarted.readyMs);
      record('after', restarted.latencyMs);
    });
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

/** Returns nothing if the package is not installed. */
function findPackage(title: string, name: string): { readonly title: string; readonly library: string }[] {
  const prefix = process.env['BENCH_BULLMQ'] ?? join(homedir(), '.cache/robustmq/bullmq');
  const library = resolve(prefix, 'node_modules', name, 'package.json');
  if (!existsSync(library)) {
    const packages = 'bullmq ioredis @nats-io/transport-node @nats-io/jetstream';
    console.error(`SKIPPED ${title}: run \`npm install --prefix ${prefix} ${packages}\`, or set BENCH_BULLMQ.`);
    return [];
  }
  return [{ title: `${title} ${JSON.parse(readFileSync(library, 'utf8')).version}`, library }];
}

const findBullMq = (): Contender[] =>
  findPackage('BullMQ', 'bullmq').flatMap(({ title, library }) =>
    findPeer('Redis').map(({ name, program }) => ({
      name: `${title} with ${name}`,
      setups: [{ kind: 'bullmq', library, server: (port, directory) => [program, ...redis.args(port, directory)] }],
    })),
  );

const findNatsJs = (): Contender[] =>
  findPackage('nats.js', '@nats-io/jetstream').flatMap(({ title, library }) =>
    findNats()
      .filter(({ sync }) => sync === 'always')
      .map((peer) => ({
        name: `${title} with ${peer.name}`,
        setups: [{ kind: 'nats', library, server: (port, to) => [peer.program, ...nats(peer).args(port, to)] }],
      })),
  );

async function runApplication({ server: command, ...setup }: Setup, directory: string, load: object): Promise<Figures> {
  const port = await freePort();
  const server = command && launch(await command(port, directory));
  if (server !== undefined) await waitForPort(server, port);
  const settings = JSON.stringify({ ...load, ...setup, directory, port, serverPid: server?.pid });
  const { stdout } = await promisify(execFile)(process.execPath, ['--expose-gc', 'benches/worker-app.mjs', settings]);
  if (server !== undefined) await stop(server);
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
}
