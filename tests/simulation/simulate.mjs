#!/usr/bin/env node
// pnpm simulate [--cluster | --journal | …] [--seeds N | --minutes M] [--from SEED] …; README.md has all options.
//
// Runs a simulation for a range of seeds, in J processes. Prints each seed with its trace hash, and a summary line. On
// a violation, prints the command that replays it and exits with 1. FOLDER caches the bundles for other runs of the
// same sources.

import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundle, bundleClient, faultNamesOf } from './src/bundle.mjs';
import { builtReleases, plantedRelease, releaseAt } from './src/releases.mjs';
import { secondsOf, startSimulator } from './src/simulator.mjs';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string' },
    from: { type: 'string', default: '1' },
    journal: { type: 'boolean', default: false },
    'one-broker': { type: 'boolean', default: false },
    brokers: { type: 'boolean', default: false },
    'many-brokers': { type: 'boolean', default: false },
    bridges: { type: 'boolean', default: false },
    backups: { type: 'boolean', default: false },
    ledger: { type: 'boolean', default: false },
    order: { type: 'boolean', default: false },
    minutes: { type: 'string' },
    join: { type: 'boolean', default: false },
    cluster: { type: 'boolean', default: false },
    release: { type: 'string' },
    faults: { type: 'string' },
    scenario: { type: 'string' },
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

const SIMULATIONS = [
  'cluster',
  'journal',
  'one-broker',
  'brokers',
  'many-brokers',
  'bridges',
  'ledger',
  'order',
  'silence',
];
/** These options select a scenario of the whole nodes. */
const SCENARIOS = {
  join: 'formation',
  backups: 'backup-of-one-node',
  ...(values.cluster && { ledger: 'ledger', order: 'order' }),
};
values.scenario ??= Object.entries(SCENARIOS).find(([option]) => values[option])?.[1];
values.cluster ||= [values.scenario, values.faults, values.release].some(Boolean);
const simulation = SIMULATIONS.find((name) => values[name]) ?? 'meta';
values.seconds ??= secondsOf(simulation);

values.seeds ??= values.minutes === undefined ? '20' : undefined;

const [seeds, minutes, from, seconds, jobs] = ['seeds', 'minutes', 'from', 'seconds', 'jobs'].map((name) => {
  if (values[name] === undefined) return Number.POSITIVE_INFINITY;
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
const timings = values.timings.split(',').map(Number);

const planted = values.plant !== undefined;
if (planted && !['none', ...faultNamesOf(simulation)].includes(values.plant)) {
  process.stderr.write(`--plant is ${values.plant}. It must be one of: ${faultNamesOf(simulation).join(', ')}.\n`);
  process.exit(2);
}

const folder = values.programs ?? mkdtempSync(join(tmpdir(), 'robustmq-simulation-'));
const program = await bundle(simulation, { folder, planted });
const cluster = simulation === 'cluster' ? await clusterJob() : undefined;
const total = { seeds: 0, simulatedMs: 0, faults: 0, violations: 0 };
/** Additional counters of each simulation. */
const counts = {};
const PER_SEED = ['seed', 'timing', 'trace', 'simulatedMs', 'nodes', 'disks', 'replication'];
const started = process.hrtime.bigint();
const elapsedSeconds = () => Number(process.hrtime.bigint() - started) / 1e9;
const simulators = Array.from({ length: Math.min(jobs, seeds) }, () =>
  startSimulator(program, { simulation, stacks: values.story }),
);

async function clusterJob() {
  const job = { scenario: values.scenario, faults: values.faults?.split(',') };
  if (values.release) return { ...job, release: releaseAt(values.release), client: await bundleClient(folder) };
  if (planted) return { ...job, release: await plantedRelease(folder) };
  return { ...job, ...(await builtReleases(folder, { rebuilds: true })) };
}

function take(report) {
  if (values.json) appendFileSync(values.json, `${JSON.stringify(report)}\n`);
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
  if (values.until === 'violation') for (const simulator of simulators) simulator.stop();
  const given = ['scenario', 'faults', 'release', 'plant'].flatMap((name) =>
    values[name] ? `--${name} '${values[name]}'` : [],
  );
  const replay = [
    `--seeds 1 --from ${report.seed} --seconds ${seconds}`,
    ...(report.timing > 0 ? [`--timings ${report.timing}`] : []),
    ...(simulation === 'meta' ? [] : [`--${simulation}`]),
    ...given.map((option) => option.replace(/'([\w,.-]+)'/, '$1')),
  ];
  const lines = [...(report.story ?? []), `replay: pnpm simulate ${replay.join(' ')}`].map((line) => `  ${line}\n`);
  process.stdout.write(`seed ${report.seed} ${hash} VIOLATION: ${report.violation}\n${lines.join('')}`);
}

/** Runs every J-th seed. */
async function run(simulator, job) {
  const { plant, until, story } = values;
  try {
    for (let seed = from + job; seed < from + seeds && elapsedSeconds() < minutes * 60; seed += jobs) {
      if (until === 'violation' && total.violations > 0) break;
      for await (const report of simulator.run({
        from: seed,
        seeds: 1,
        seconds,
        timings,
        plant,
        until,
        story,
        cluster,
      }))
        take(report);
    }
  } finally {
    simulator.stop();
  }
}

const failures = (await Promise.allSettled(simulators.map(run))).flatMap(({ reason }) => reason?.message ?? []);
if (!values.programs) rmSync(folder, { recursive: true });
const isWhole = failures.length === 0 || (values.until === 'violation' && total.violations > 0);
if (!isWhole) process.stdout.write(`NOT WHOLE: only ${total.seeds} seeds were run, ${failures.join(', ')}\n`);
const hours = (total.simulatedMs / 3_600_000).toFixed(2);
const wall = elapsedSeconds().toFixed(1);
const counted = Object.entries(counts).map(([name, count]) => `${count} ${name}`);
process.stdout.write(
  `${total.seeds} seeds, ${hours} simulated hours, ${total.faults} faults, ${counted.join(', ')}, ${total.violations} violations in ${wall} s\n`,
);
process.exitCode = total.violations > 0 || !isWhole ? 1 : 0;
