// Measures `backups add`, `backups check` and `restore` with 1 GB and 10 GB of queued messages. Memory should be the
// same for both sizes, and time proportional to the size.

import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Broker, LAUNCHER, robustmq } from './brokers.js';
import { LoadGenerator } from './load-generator.js';
import { cpuMicroseconds, elapsedMs } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

const PAYLOAD_BYTES = 50_000;
const TIMEOUT_MS = 1_200_000;

const ROWS = {
  memory: { title: 'Peak memory, MiB' },
  cpu: { title: 'CPU time, s' },
  server: { title: 'CPU time of the server, s' },
  wall: { title: 'Wall time, s' },
};

export async function run(context: BenchContext): Promise<Report> {
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, 1);
  for (const gigabytes of context.quick ? [0.01] : [1, 10]) {
    const directory = mkdtempSync(join(context.scratch, 'backup-'));
    const backup = join(directory, 'backup');
    const measure = async (name: string, args: readonly string[]) => {
      const record = samples.recorder(`${name}, ${gigabytes} GB`, 0);
      const { maxRSS, userCPUTime, systemCPUTime, wallMs } = await runCommand(directory, args);
      record('memory', maxRSS / 1024);
      record('cpu', (userCPUTime + systemCPUTime) / 1e6);
      record('wall', wallMs / 1000);
    };
    const work = async () => {
      const broker = await Broker.start(robustmq());
      const count = (gigabytes * 1e9) / PAYLOAD_BYTES;
      const flags = `--prefix backlog --pubs 4 --size ${PAYLOAD_BYTES} --fill ${count}`;
      await generator.run(flags, { port: broker.port, pids: [broker.process.pid] }, TIMEOUT_MS);
      for (const name of ['create', 'create again']) {
        const create = () => measure(name, ['backups', 'add', '--to', backup, '--data-path', broker.directory]);
        const serverUs = await cpuMicroseconds([broker.process], create);
        samples.recorder(`${name}, ${gigabytes} GB`, 0)('server', serverUs / 1e6);
      }
      await broker.remove();
      await measure('check', ['backups', 'check', '--from', backup]);
      await measure('restore', ['restore', '--from', backup, '--data-path', join(directory, 'restored')]);
    };
    await attempt(`${gigabytes} GB`, work, TIMEOUT_MS);
    rmSync(directory, { recursive: true, force: true });
  }
  return { markdown: samples.byContender('Command') };
}

async function runCommand(
  directory: string,
  args: readonly string[],
): Promise<NodeJS.ResourceUsage & { readonly wallMs: number }> {
  const [hook, usage] = [join(directory, 'report-usage.cjs'), join(directory, 'usage.json')];
  const write = `require('node:fs').writeFileSync(${JSON.stringify(usage)}, JSON.stringify(process.resourceUsage()))`;
  writeFileSync(hook, `process.on('exit', () => ${write});`);
  const env = { ...process.env, NODE_OPTIONS: `--require ${JSON.stringify(hook)}` };
  const wallMs = await elapsedMs(async () =>
    console.error((await promisify(execFile)(LAUNCHER, args, { env })).stdout),
  );
  return { ...JSON.parse(readFileSync(usage, 'utf8')), wallMs };
}
