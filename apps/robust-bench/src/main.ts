// robust-bench: a load generator and benchmark for MQTT brokers.

import { writeFile } from 'node:fs/promises';
import { type RunContext, runMain } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { parseCommandLine, type Request } from './command-line.js';
import { BenchError } from './errors.js';
import { IdleConnectionsRun } from './idle-connections-run.js';
import { LoadRun, type RunDeps } from './load-run.js';
import { ProgressLine } from './progress-line.js';
import { count, type Report, reportAsJson, reportAsTable } from './report.js';

declare const __ROBUSTMQ_VERSION__: string; // injected by the bundler

await runMain(main, { program: 'robust-bench' });

async function main(context: RunContext): Promise<undefined> {
  const cli = { version: __ROBUSTMQ_VERSION__, run: process.pid };
  const request = await parseCommandLine(process.argv.slice(2), cli);
  if (request === undefined) return;
  const report = await measure(request, context.stopSignal);
  const about = { scenario: request.scenario, target: request.target };
  const json = reportAsJson(report, about);
  if (request.json !== undefined && request.json !== '-') await writeFile(request.json, json);
  process.stdout.write(request.json === '-' ? json : `${request.scenario}\n${reportAsTable(report)}\n`);
  throwIfFailed(report, context.stopSignal);
}

async function measure({ work, target, brokerPids }: Request, stopSignal: AbortSignal): Promise<Report> {
  const clock = systemClock;
  const progressLine = new ProgressLine(process.stderr, clock);
  const [seconds, nanoseconds] = process.hrtime(); // the system-wide monotonic clock
  const originMs = seconds * 1e3 + nanoseconds / 1e6 - clock.now();
  const onProgress = (progress: Parameters<RunDeps['onProgress']>[0]) => progressLine.show(progress);
  const deps: RunDeps = { target, clock, originMs, brokerPids, stopSignal, onProgress };
  try {
    return await (work.kind === 'load'
      ? new LoadRun(work.plan, deps).run()
      : new IdleConnectionsRun(work.plan, deps).run());
  } finally {
    progressLine.clear();
  }
}

/** Throws if the run failed or lost messages, so that the exit code is not 0. */
function throwIfFailed(report: Report, stopSignal: AbortSignal): void {
  if (report.failure !== undefined)
    throw new BenchError('BROKER_GONE', `${report.failure}; the results cover only the time until then`);
  if (report.kind === 'load' && report.lost > 0 && !stopSignal.aborted) {
    throw new BenchError(
      'MESSAGES_LOST',
      `${count(report.lost)} messages did not arrive within ${report.plan.drainMs / 1000} s after the last one that did`,
    );
  }
}
