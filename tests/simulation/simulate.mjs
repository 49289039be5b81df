#!/usr/bin/env node
// pnpm simulate [--journal | --one-broker | --brokers | --many-brokers | --bridges | --backups | --silence] --seeds N
// [--from SEED] [--seconds S] [--jobs J] [--plant FAULT] [--until violation] [--json FILE] [--programs FOLDER]
// [--story] [--timings T,T,…]
//
// Runs a simulation for a range of seeds, in J processes. Prints each seed with its trace hash, and a summary line. On
// a violation, prints the command that replays it and exits with 1. FOLDER caches the bundles for other runs of the
// same sources.

import { spawn } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { bundle } from './src/bundle.mjs';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '20' },
    from: { type: 'string', default: '1' },
    journal: { type: 'boolean', default: false },
    'one-broker': { type: 'boolean', default: false },
    brokers: { type: 'boolean', default: false },
    'many-brokers': { type: 'boolean', default: false },
    bridges: { type: 'boolean', default: false },
    backups: { type: 'boolean', default: false },
    silence: { type: 'boolean', default: false },
    story: { type: 'boolean', default: false },
    seconds: { type: 'string' },
    timings: { type: 'string', default: '0' },
    jobs: { type: 'string', default: '1' },
    plant: { type: 'string' },
    until: { type: 'string', default: 'end' },
    json: { type: 'string' },
    programs: { type: 'string' },
  },
});

const simulation =
  ['journal', 'one-broker', 'brokers', 'many-brokers', 'bridges', 'backups', 'silence'].find((name) => values[name]) ??
  'meta';
/** Seconds of chaos per seed. Journal faults are short, so more seeds find more bugs than longer runs do. */
values.seconds ??= { meta: '60', journal: '5', bridges: '1', backups: '8' }[simulation] ?? '30';

const [seeds, from, seconds, jobs] = ['seeds', 'from', 'seconds', 'jobs'].map((name) => {
  const value = Number(values[name]);
  if (!Number.isInteger(value) || value < 1) {
    process.stderr.write(`--${name} is ${values[name]}. It must be a whole number of 1 or more.\n`);
    process.exit(2);
  }
  return value;
});

if (!/^\d+(,\d+)*$/.test(values.timings)) {
  process.stderr.write(`--timings is ${values.timings}. It must be a list of whole numbers, such as 0,1,2.\n`);
  process.exit(2);
}
const runs = seeds * values.timings.split(',').length;

const folder = values.programs ?? mkdtempSync(join(tmpdir(), 'robustmq-simulation-'));
const program = await bundle(simulation, { folder, plant: values.plant });
const total = { seeds: 0, simulatedMs: 0, faults: 0, violations: 0 };
/** Additional counters of each simulation. */
const counts = {};
const PER_SEED = ['seed', 'timing', 'trace', 'simulatedMs', 'nodes', 'disks', 'replication'];
const started = process.hrtime.bigint();
const children = new Set();

function take(line) {
  const report = JSON.parse(line);
  if (values.json) appendFileSync(values.json, `${line}\n`);
  total.seeds++;
  total.simulatedMs += report.simulatedMs;
  total.faults += Object.values(report.faults).reduce((sum, count) => sum + count, 0);
  const { calls, ...others } = report;
  for (const [name, count] of Object.entries({ ...others, ...calls }))
    if (!PER_SEED.includes(name) && typeof count === 'number') counts[name] = (counts[name] ?? 0) + count;
  const hash = report.trace.toString(16).padStart(8, '0');
  if (report.violation === undefined) {
    process.stdout.write(`seed ${report.seed} ${hash}\n`);
    return;
  }
  total.violations++;
  if (values.until === 'violation') for (const child of children) child.kill();
  const plant = (simulation === 'meta' ? '' : ` --${simulation}`) + (values.plant ? ` --plant ${values.plant}` : '');
  const timing = report.timing > 0 ? ` --timings ${report.timing}` : '';
  process.stdout.write(
    `seed ${report.seed} ${hash} VIOLATION: ${report.violation}\n  replay: pnpm simulate --seeds 1 --from ${report.seed} --seconds ${seconds}${timing}${plant}\n`,
  );
}

/**
 * Run the garbage collector less often and on the main thread, because helper threads would take CPU time from other
 * seeds. Errors record no stack trace unless it is needed.
 */
const RUNTIME = [
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
  '--single-threaded-gc',
  ...(values.story ? [] : ['--stack-trace-limit=0']),
];

/** Runs every J-th seed. */
function run(job) {
  const count = Math.ceil((seeds - job) / jobs);
  if (count <= 0) return Promise.resolve(0);
  const args = [program, from + job, count, seconds, jobs, values.until, values.story ? 'story' : 'none'].map(String);
  const child = spawn(process.execPath, [...RUNTIME, ...args, values.timings], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, PLANTED_FAULT: values.plant ?? '', NODE_COMPILE_CACHE: values.programs },
  });
  children.add(child);
  createInterface({ input: child.stdout }).on('line', (line) => {
    // A killed process may have written a partial line.
    if (line.endsWith('}')) take(line);
  });
  return new Promise((resolve) => child.on('close', resolve));
}

const codes = await Promise.all(Array.from({ length: jobs }, (_, job) => run(job)));
if (!values.programs) rmSync(folder, { recursive: true });
/** A killed process has no exit code, and its remaining seeds were not checked. */
const missing = values.until === 'violation' && total.violations > 0 ? 0 : runs - total.seeds;
const isWhole = missing === 0 && codes.every((code) => code === 0 || total.violations > 0);
if (!isWhole) process.stdout.write(`NOT WHOLE: ${missing} seeds were not run, exit codes ${codes.join(', ')}\n`);
const hours = (total.simulatedMs / 3_600_000).toFixed(2);
const wall = (Number(process.hrtime.bigint() - started) / 1e9).toFixed(1);
const counted = Object.entries(counts).map(([name, count]) => `${count} ${name}`);
process.stdout.write(
  `${total.seeds} seeds, ${hours} simulated hours, ${total.faults} faults, ${counted.join(', ')}, ${total.violations} violations in ${wall} s\n`,
);
process.exitCode = total.violations > 0 || !isWhole ? 1 : 0;
