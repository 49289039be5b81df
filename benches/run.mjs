#!/usr/bin/env node
// `pnpm bench [section …]` builds the workspace, runs the sections and writes their tables to the result pages.
// docs/contributing/benchmarking.md describes the options.
//
// Each section runs in its own process group, which is killed when the section ends or times out. A failed section
// therefore leaves no process behind and does not affect the next section.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { cpus, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { buildWorkspace } from '../scripts/distribution/artefact.mjs';
import { manifest, root } from '../scripts/run.mjs';
import { readPages, withBlock, withSummaries, writePages } from './results-page.mjs';

/** The sections in running order, with their time limits in minutes for five rounds: about twice the usual time. */
const SECTIONS = {
  tls: 20,
  payloads: 10,
  mqtt: 35,
  plugins: 10,
  sessions: 12,
  startup: 7,
  cluster: 25,
  'cluster-latency': 45,
  'cluster-sessions': 15,
  steady: 15,
  fleet: 10,
  'scale-out': 30,
  journal: 4,
  meta: 4,
  operations: 45,
  bridges: 20,
  kafka: 3,
  cores: 20,
  load: 3,
  presence: 2,
  quotas: 10,
  queues: 7,
  workers: 8,
  tarball: 3,
  libraries: 6,
  backup: 30,
  million: 15,
  'connected-fleet': 30,
  'connected-fleet-cluster': 35,
  ageing: 15,
  wear: 45,
  backlog: 45,
  failover: 15,
  'large-clients': 60,
  sites: 15,
};
/** Slow sections that run only when they are named. */
const ON_REQUEST = [
  'backlog',
  'backup',
  'million',
  'connected-fleet',
  'connected-fleet-cluster',
  'ageing',
  'wear',
  'failover',
  'large-clients',
  'sites',
];
const ROUNDS = 5;
/** The fewest rounds whose median excludes an outlier. */
const PUBLISHED_ROUNDS_MIN = 3;
/** Two builds differ by less than a shared machine's speed changes within seconds, so they alternate in each round. */
const COMPARISON_PASSES = 4;
/** Time after the limit in which a section can finish its current measurement and report. */
const GRACE_MS = 150_000;

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    built: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    scenarios: { type: 'string' },
  },
});
const rounds = Number(options.rounds ?? (options.quick ? 1 : ROUNDS));
const unknown = positionals.filter((name) => !Object.hasOwn(SECTIONS, name));
if (unknown.length > 0) exitWithUsage(`Unknown section ${unknown}. The sections are: ${Object.keys(SECTIONS)}.`);
if (!Number.isInteger(rounds) || rounds < 1) exitWithUsage('--rounds must be a positive integer.');
const isFullRun = positionals.length === 0;
const earlier = process.env.BENCH_EARLIER_SERVER || undefined;
const passes = earlier ? COMPARISON_PASSES : 1;
const writesResults = !options.quick && !earlier && options.scenarios === undefined && rounds >= PUBLISHED_ROUNDS_MIN;
const environment = describeEnvironment();

// The bundles are inside the repository so that their imports resolve.
const bundles = mkdtempSync(join(root, 'benches/.run-'));
let running;
process.on('exit', () => {
  cleanUpSection();
  rmSync(bundles, { recursive: true, force: true });
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));

const summary = [];
if (!options.built) buildWorkspace();
summary.push(`build: ${process.uptime().toFixed(0)} s`);
for (const name of isFullRun ? Object.keys(SECTIONS).filter((one) => !ON_REQUEST.includes(one)) : positionals) {
  console.error(`\n== ${name}`);
  const startedAt = performance.now();
  const report = await runSection(name).catch((error) => ({ failures: [`${name}: ${error.message}`] }));
  cleanUpSection();
  const { markdown = '', details, comparison = '', failures } = report;
  const text = [markdown, ...failures.map((failure) => `**Failed:** ${failure}`)].join('\n\n').trim();
  const duration = `${name}: ${((performance.now() - startedAt) / 1000).toFixed(0)} s, ${failures.length} failures`;
  console.log([text, details, comparison, duration].filter(Boolean).join('\n\n'));
  summary.push(duration);
  if (failures.length > 0) process.exitCode = 1;
  if (writesResults) writeResults(name, text);
  if (writesResults && details) writeResults(`${name}-details`, details);
}
console.log(`\n${summary.join('\n')}\ntotal: ${(process.uptime() / 60).toFixed(1)} min`);

function exitWithUsage(message) {
  console.error(message);
  process.exit(64);
}

async function runSection(name) {
  const bundle = await bundleSection(name);
  const scratch = mkdtempSync(join(tmpdir(), `robustmq-bench-${name}-`));
  chmodSync(scratch, 0o755); // PostgreSQL runs as another user
  const limitMs = Math.ceil(SECTIONS[name] * 60_000 * Math.max(1, rounds / ROUNDS) * (earlier ? 2 : 1));
  const reportFile = join(scratch, 'report.json');
  const context = { quick: options.quick, rounds, earlier, passes, scenarios: options.scenarios?.split(','), scratch };
  const child = spawn(process.execPath, [bundle, JSON.stringify({ context, limitMs, reportFile })], {
    cwd: root,
    detached: true,
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, TMPDIR: scratch },
    timeout: limitMs + GRACE_MS,
    killSignal: 'SIGKILL',
  });
  running = { group: child.pid, scratch };
  const [code, signal] = await once(child, 'exit');
  if (!existsSync(reportFile)) throw new Error(`the section crashed or timed out (${signal ?? code})`);
  return JSON.parse(readFileSync(reportFile, 'utf8'));
}

function cleanUpSection() {
  if (running === undefined) return;
  const { group, scratch } = running;
  running = undefined;
  try {
    process.kill(-group, 'SIGKILL');
  } catch {
    // All processes of the group have exited.
  }
  try {
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
  } catch (error) {
    console.error(`Cannot remove ${scratch}: ${error.message}`);
  }
}

async function bundleSection(name) {
  const outfile = join(bundles, `${name}.mjs`);
  const contents = `import { run } from './${name}.bench.ts'; import { main } from './section.ts'; await main(run);`;
  await build({
    stdin: { contents, resolveDir: join(root, 'benches') },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20.19',
    conditions: ['@robustmq/source'],
    external: ['level', 'classic-level', 'memory-level', 'mqtt'],
    // CommonJS packages inside an ESM bundle need `require`.
    banner: {
      js: "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);",
    },
    logLevel: 'warning',
  });
  return outfile;
}

/** Each section states its own release and machine, because sections are measured at different times. */
function writeResults(name, text) {
  const repeats = /\d–\d/.test(text) ? ` Rounds: ${rounds}.` : ''; // a section that runs once has no ranges
  const line = `Measured on ${new Date().toISOString().slice(0, 10)} with ${environment}.${repeats}`;
  writePages(withSummaries(withBlock(readPages(), name, `${line}\n\n${text}`), manifest.version));
}

function describeEnvironment() {
  const git = (...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
  const isModified = git('status', '--porcelain', '--untracked-files=no', '--', ':!*.md') !== '';
  const commit = `commit ${git('rev-parse', '--short', 'HEAD')}${isModified ? ' with local changes' : ''}`;
  const hardware = `${cpus().length} cores (${cpus()[0]?.model.trim()}), ${Math.round(totalmem() / 2 ** 30)} GiB`;
  return `${manifest.version} (${commit}): ${hardware}, Node ${process.version}`;
}
