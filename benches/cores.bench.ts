// Measures how `mqtt.processes` divides the CPU time of a message among the processes, which all share one core.

import { spawnSync } from 'node:child_process';
import { Broker, robustmq } from './brokers.js';
import { pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { LoadGenerator, type WorkloadName } from './workloads.js';

const PROCESSES = 4;
const WORKLOADS: readonly WorkloadName[] = ['single1', 'durable-single', 'pair1'];
/** Unmeasured rounds. V8 needs longer to compile the code of four processes that share a core. */
const WARMUP_ROUNDS = 2;

const ROWS = {
  single: { title: 'Single-process server, CPU µs' },
  listeners: { title: `${PROCESSES - 1} listener processes together, CPU µs` },
  main: { title: 'Main process, CPU µs' },
};

export async function run(context: BenchContext): Promise<Report> {
  const { quick, rounds } = context;
  const node = process.env['BENCH_CORES_NODE'] ?? process.execPath;
  const version = spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout?.trim() ?? '';
  if (version.localeCompare('v22.12', 'en', { numeric: true }) < 0)
    throw new Error('mqtt.processes needs Node 22.12 or newer. Set BENCH_CORES_NODE to such a node.');
  const generator = new LoadGenerator(context);
  const samples = new Samples(ROWS, rounds);
  pinToClientCore();
  const start = (count: number) =>
    Broker.start({ ...robustmq([`mqtt.processes=${count}`]), env: { ROBUSTMQ_NODE: node } });
  const [single, multiple] = [await start(1), await start(PROCESSES)];
  const measure = (name: WorkloadName, { port, process: { pid } }: Broker, round: number) =>
    generator.measure(name, { port, pids: [pid, ...childrenOf(pid)], code: round < WARMUP_ROUNDS ? 'cold' : 'warm' });
  const warmupRounds = quick ? 0 : WARMUP_ROUNDS;
  for (const [name, round] of interleave(WORKLOADS, warmupRounds + rounds))
    await attempt(name, async () => {
      const { cpuUs: singleUs } = await measure(name, single, round);
      const { cpuUs, cpuUsByProcess } = await measure(name, multiple, round);
      if (round < warmupRounds) return;
      const mainUs = cpuUsByProcess[0] ?? Number.NaN;
      const record = samples.recorder(`\`${name}\``, round - warmupRounds);
      record('single', singleUs);
      record('listeners', cpuUs - mainUs);
      record('main', mainUs);
    });
  return { markdown: samples.byContender(`Workload, on Node ${version}`) };
}

function childrenOf(parent: number | undefined): number[] {
  const { stdout } = spawnSync('ps', ['-o', 'pid=', '--ppid', String(parent)], { encoding: 'utf8' });
  return stdout.split('\n').filter(Boolean).map(Number);
}
