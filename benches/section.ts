// The runtime of a section's process: it isolates failed measurements and passes the report to run.mjs.

import { writeFileSync } from 'node:fs';
import { killProcessesAfter, processCount } from './processes.js';

export interface BenchContext {
  /** Whether to use tiny sizes, which only test the benchmark. */
  readonly quick: boolean;
  readonly rounds: number;
  /** The launcher of an earlier build. It takes the place of all peers. */
  readonly earlier?: string;
  /** How often `sessions` repeats a measurement within a round. */
  readonly passes: number;
  /** The selected workloads of a section that has several; undefined selects all. */
  readonly scenarios?: readonly string[];
  /** An empty directory that is removed after the section. */
  readonly scratch: string;
}

export interface Report {
  readonly markdown: string;
  /** The tables of a section of RESULTS.md that belong in DETAILS.md. */
  readonly details?: string;
  /** The comparison with an earlier build, which is only printed. */
  readonly comparison?: string;
}

const ATTEMPT_TIMEOUT_MS = 120_000;
const failures = new Set<string>();
let deadlineMs = Number.POSITIVE_INFINITY;

export async function main(run: (context: BenchContext) => Promise<Report>): Promise<never> {
  const { context, limitMs, reportFile } = JSON.parse(process.argv[2] ?? '');
  deadlineMs = limitMs;
  // Clients of a failed measurement can still raise errors. The measurement itself is reported by attempt().
  process.on('uncaughtException', (error) => console.error(`ignored: ${error.message}`));
  const report = await run(context).catch((error) => recordFailure('the section', error));
  writeFileSync(reportFile, JSON.stringify({ ...report, failures: [...failures] }));
  process.exit(0);
}

/** Runs `work` with a timeout. On failure, records the reason, kills its processes and returns undefined. */
export async function attempt<T>(
  name: string,
  work: () => Promise<T>,
  timeoutMs = ATTEMPT_TIMEOUT_MS,
): Promise<T | undefined> {
  if (performance.now() > deadlineMs) return recordFailure('the remaining measurements', 'the time limit was reached');
  const processesBefore = processCount();
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out after ${timeoutMs / 1000} s`)), timeoutMs);
  });
  try {
    return await Promise.race([work(), timeout]);
  } catch (error) {
    await killProcessesAfter(processesBefore);
    return recordFailure(name, error);
  } finally {
    clearTimeout(timer);
  }
}

/** The order is reversed in every other round to cancel drift. */
export const inRoundOrder = <T>(contenders: readonly T[], round: number): readonly T[] =>
  round % 2 === 0 ? contenders : contenders.toReversed();

/** Yields every contender once per round. */
export function* interleave<T>(contenders: readonly T[], rounds: number): Generator<readonly [T, round: number]> {
  for (let round = 0; round < rounds; round++)
    for (const contender of inRoundOrder(contenders, round)) yield [contender, round];
}

function recordFailure(name: string, error: unknown): undefined {
  const reason = error instanceof Error ? error.message : String(error);
  const failure = `${name}: ${reason.replace(/\s+/g, ' ').slice(0, 300)}`;
  console.error(`FAILED ${failure}`);
  failures.add(failure);
  return undefined;
}
