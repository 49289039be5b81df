// Measures how `mqtt.processes` divides the CPU time of a message among the processes, which all share one core.

import { spawnSync } from 'node:child_process';
import { Broker, robustmq } from './brokers.js';
import { LoadGenerator } from './load-generator.js';
import { type Contender, measurePaired } from './paired.js';
import { pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { type BenchContext, inRoundOrder, type Report } from './section.js';
import type { WorkloadName } from './workloads.js';

const PROCESSES = 4;
const WORKLOADS: readonly WorkloadName[] = ['single1', 'durable-single', 'pair1'];

const ROWS = {
  single: { title: 'Single-process server, CPU µs' },
  listeners: { title: `${PROCESSES - 1} listener processes together, CPU µs` },
  main: { title: 'Main process, CPU µs' },
};

export async function run(context: BenchContext): Promise<Report> {
  const { rounds } = context;
  const node = process.env['BENCH_CORES_NODE'] ?? process.execPath;
  const version = spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout?.trim() ?? '';
  if (version.localeCompare('v22.12', 'en', { numeric: true }) < 0)
    throw new Error('mqtt.processes needs Node 22.12 or newer. Set BENCH_CORES_NODE to such a node.');
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, rounds);
  pinToClientCore();
  const start = (count: number) =>
    Broker.start({ ...robustmq([`mqtt.processes=${count}`]), env: { ROBUSTMQ_NODE: node } });
  const contenderOf = (name: string, { port, process: { pid } }: Broker): Contender => ({
    name,
    isNative: false,
    targets: [{ port, pids: [pid, ...childrenOf(pid)] }],
  });
  for (let round = 0; round < rounds; round++) {
    const brokers = [await start(1), await start(PROCESSES)] as const;
    const [single, multiple] = [contenderOf('one process', brokers[0]), contenderOf('several processes', brokers[1])];
    for (const name of WORKLOADS) {
      const record = samples.recorder(`\`${name}\``, round);
      const results = await measurePaired(generator, name, inRoundOrder([single, multiple], round), context);
      for (const [contender, { warm }] of results) {
        const mainUs = warm.cpuUsByProcess[0] ?? Number.NaN;
        record(contender === single ? 'single' : 'main', mainUs);
        if (contender === multiple) record('listeners', warm.cpuUs - mainUs);
      }
    }
    for (const broker of brokers) await broker.remove();
  }
  return { markdown: samples.byContender(`Workload, on Node ${version}`) };
}

function childrenOf(parent: number | undefined): number[] {
  const { stdout } = spawnSync('ps', ['-o', 'pid=', '--ppid', String(parent)], { encoding: 'utf8' });
  return stdout.split('\n').filter(Boolean).map(Number);
}
