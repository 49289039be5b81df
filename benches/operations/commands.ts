// Measures the CPU time of a command's own process, beside an empty Node program. ROBUSTMQ_NODE selects the Node of both.

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Broker, LAUNCHER, robustmq } from '../brokers.js';
import { concurrently, connectPacket, openClient } from '../raw-clients.js';
import { EARLIER, OURS, Samples } from '../samples.js';
import { attempt, type BenchContext, interleave, type Report } from '../section.js';

const BASELINE = 'empty Node program';
/** The kernel reports the CPU time of children in these ticks, so one measurement has several runs. */
const TICK_MS = 10;
const RUNS = 3;
const ROUND_TIMEOUT_MS = 300_000;

const ROWS = {
  first: { title: '`status` with an empty compile cache, CPU ms' },
  status: { title: '`status`, CPU ms' },
  noClients: { title: '`clients list`, no clients, CPU ms' },
  manyClients: { title: '`clients list`, 1,000 clients, CPU ms' },
} as const;

export async function run({ quick, rounds, earlier, scratch }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, rounds);
  const node = process.env['ROBUSTMQ_NODE'] ?? process.execPath;
  const runs = quick ? 1 : RUNS;
  const newCache = () => mkdtempSync(join(scratch, 'cache-'));

  const measureRound = async (broker: Broker, round: number) => {
    const command = (launcher: string) => (words: readonly string[]) => [
      launcher,
      ...words,
      '--data-path',
      broker.directory,
    ];
    const contenders = [
      { name: OURS, command: command(LAUNCHER), cache: newCache() },
      ...(earlier ? [{ name: EARLIER, command: command(earlier), cache: newCache() }] : []),
      { name: BASELINE, command: () => [node, '--eval', ''], cache: newCache() },
    ];
    const measure = (row: keyof typeof ROWS, words: readonly string[]) => {
      const isWarm = row !== 'first';
      if (isWarm) for (const { command, cache } of contenders) cpuMs(command(words), node, cache);
      const totals = new Map<string, number>();
      for (const [{ name, command, cache }] of interleave(contenders, runs))
        totals.set(name, (totals.get(name) ?? 0) + cpuMs(command(words), node, isWarm ? cache : newCache()));
      for (const [name, ms] of totals) samples.recorder(name, round)(row, ms / runs);
    };
    measure('first', ['status']);
    measure('status', ['status']);
    measure('noClients', ['clients', 'list']);
    await concurrently(quick ? 10 : 1000, 50, (i) => openClient(broker.port, [connectPacket(`client${i}`, 'clean')]));
    measure('manyClients', ['clients', 'list']);
  };

  for (let round = 0; round < rounds; round++) {
    const work = async () => {
      const broker = await Broker.start(robustmq());
      await measureRound(broker, round).finally(() => broker.remove());
    };
    await attempt('commands', work, ROUND_TIMEOUT_MS);
  }
  return { markdown: `### Commands\n\n${samples.byRow()}`, comparison: samples.comparison() };
}

/** Runs a command, and returns the CPU time of all its processes. */
function cpuMs([program = '', ...args]: readonly string[], node: string, cache: string): number {
  const env = { PATH: process.env['PATH'], ROBUSTMQ_NODE: node, NODE_COMPILE_CACHE: cache };
  const before = childrenTicks();
  const { status, stderr } = spawnSync(program, args, { env, encoding: 'utf8', timeout: 60_000 });
  if (status !== 0) throw new Error(`${args.join(' ')} exited with ${status}: ${stderr}`);
  return (childrenTicks() - before) * TICK_MS;
}

/** The fields cutime and cstime of proc_pid_stat(5). */
function childrenTicks(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1]?.split(' ') ?? [];
  return Number(fields[13]) + Number(fields[14]);
}
