import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect } from '@jest/globals';
import { bundle } from '../src/bundle.mjs';
import type { ClusterReport } from '../src/cluster/run.js';
import { type Job, type SeedReport, type Simulator, secondsOf, startSimulator } from '../src/simulator.mjs';

const PROGRAM = fileURLToPath(new URL('../simulate.mjs', import.meta.url));
/** The bundle cache of this test file. */
export const folder = mkdtempSync(join(tmpdir(), 'robustmq-simulation-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Resolves with a report per seed and timing. */
export type Simulate<Report = SeedReport> = (job: Partial<Job>) => Promise<readonly Report[]>;

/** Starts one process for all tests of a file. A job runs one seed by default. */
export function sharedSimulator<Report = SeedReport>(simulation: string, { planted = false } = {}): Simulate<Report> {
  let simulator: Simulator<Report>;
  beforeAll(async () => {
    simulator = startSimulator(await bundle(simulation, { folder, planted }), { simulation });
  });
  afterAll(() => simulator.stop());
  return async (job) => {
    const reports: Report[] = [];
    for await (const report of simulator.run({ seeds: 1, seconds: secondsOf(simulation), ...job }))
      reports.push(report);
    if (job.until !== 'violation') expect(reports).toHaveLength(job.seeds ?? 1);
    return reports;
  };
}

export function violationsOf(reports: readonly SeedReport[]): readonly string[] {
  return reports.flatMap(({ seed, violation }) => (violation === undefined ? [] : `seed ${seed}: ${violation}`));
}

export const failuresOf = (reports: readonly ClusterReport[]): string[] =>
  reports.flatMap(({ seed, violation, story }) => (violation ? [`seed ${seed}: ${violation}`, ...story] : []));

interface CommandResult {
  readonly code: number | null;
  readonly output: string;
  readonly reports: readonly unknown[];
}

let reportFiles = 0;

/** Runs `pnpm simulate`, which starts a new process. It reuses the bundle of sharedSimulator(). */
export async function runCommand(...args: readonly string[]): Promise<CommandResult> {
  const file = join(folder, `${++reportFiles}.jsonl`);
  const child = spawn(process.execPath, [PROGRAM, ...args, '--programs', folder, '--json', file], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
    output += chunk;
  });
  const code = await new Promise<number | null>((resolve) => child.on('close', resolve));
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
  return { code, output, reports: lines.map((line) => JSON.parse(line)) };
}
