import crypto from 'node:crypto';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { setImmediate } from 'node:timers/promises';
import { createPrng } from '@robustmq/stdx/prng';
import { plant } from './fault-switch.js';
import { randomFunctions } from './random-functions.js';
import { OVERWRITE_RELEASED_MEMORY } from './released-memory.js';
import type { Job, SeedReport } from './simulator.mjs';

export interface SeedOptions extends Pick<Job, 'cluster' | 'plant'> {
  readonly seed: number;
  readonly seconds: number;
  /** Values above 0 vary the packet delays. */
  readonly timing: number;
  /** Receives a line for each event. Not every simulation supports it. */
  readonly story?: (line: string) => void;
}

type Simulate = (options: SeedOptions) => Promise<SeedReport>;

/** Runs the jobs of the parent process (simulator.mjs), and responds to each with its reports and then `isDone`. */
export async function runSeeds(simulate: Simulate, { handlesRejections = false } = {}): Promise<never> {
  Object.assign(globalThis, OVERWRITE_RELEASED_MEMORY);
  for (;;) {
    const [job] = await once(process, 'message');
    await runJob(handlesRejections ? simulate : (options) => runSeed(simulate, options), job);
    process.send?.({ isDone: true, residentBytes: process.memoryUsage.rss() });
  }
}

async function runJob(simulate: Simulate, job: Job): Promise<void> {
  const { from = 1, seeds, timings = [0], until, story, ...given } = job;
  const telling = story ? { story: (line: string) => void process.stderr.write(`${line}\n`) } : {};
  plant(job.plant);
  for (let seed = from; seed < from + seeds; seed++)
    for (const timing of timings) {
      const report = await simulate({ ...given, seed, timing, ...telling });
      process.send?.({ ...report, timing });
      if (report.violation !== undefined && until === 'violation') return;
    }
}

/** An unhandled rejection is a violation too. */
async function runSeed(simulate: Simulate, options: SeedOptions): Promise<SeedReport> {
  // Random ids affect a run, because they are hashed and sorted.
  const { randomBytes, randomInt, randomUUID } = randomFunctions(createPrng(options.seed).fork('crypto'));
  Object.assign(crypto, { randomBytes, randomInt, randomUUID });
  syncBuiltinESMExports();
  let unhandled: string | undefined;
  const onRejection = (reason: unknown) => {
    unhandled ??= `nobody handled ${String(reason)}`;
    options.story?.(`nobody handled ${reason instanceof Error ? reason.stack : String(reason)}`);
  };
  process.on('unhandledRejection', onRejection);
  const report = await simulate(options);
  await setImmediate(); // the last rejections must not count for the next seed
  process.off('unhandledRejection', onRejection);
  return { ...report, violation: report.violation ?? unhandled };
}
