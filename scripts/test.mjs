#!/usr/bin/env node
// `npm test -- [STAGE…|all] [--install] [--list] [--filter=PACKAGE]` builds what the stages need, runs them, and prints
// their durations. A failure does not stop the later stages. The default stage is `short`.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { constants, homedir, setPriority } from 'node:os';
import { delimiter, dirname, join, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { invocation, root } from './run.mjs';
import { packageOf, STAGES, testsOf } from './stages.mjs';
import { writeBatches } from './test-batches.mjs';

const CHECKS = [
  'pnpm typecheck',
  'pnpm lint',
  'node tools/tidy/rejections/check.mjs',
  'pnpm knip',
  'pnpm gen:check',
  'buf lint proto',
  'node scripts/reference.mjs --check',
  'node tools/api-docs/generate.mjs --check',
];
const SERVERS = ['robust-server', 'meta-only', 'broker-only'];
const PEERS_CONFIG = 'packages/mqtt-broker/jest.peers.config.mjs';
const INSTALLED = join(homedir(), '.cache/robustmq');
const ENVIRONMENT = {
  GOGC: '400', // tsc and esbuild are Go programs, and need a quarter less CPU time with fewer garbage collections
  TURBO_TELEMETRY_DISABLED: '1',
  DO_NOT_TRACK: '1',
  // If it is set, the tests of the last release's names and responses would overwrite their recordings, and pass.
  RELEASE: undefined,
};

const args = process.argv.slice(2);
const firstFlag = args.findIndex((arg) => arg.startsWith('-'));
const flags = firstFlag < 0 ? [] : args.splice(firstFlag);
const stages = stagesNamed(args.length > 0 ? args : ['short']);
const isSelected = packageFilter(flags.filter((flag) => flag !== '--install' && flag !== '--list'));
const outcomes = [];
const resultFiles = [];

if (flags.includes('--list')) {
  for (const stage of stages) for (const path of allTestsOf(stage)) console.log(`${stage} ${path}`);
} else {
  await runStages();
  await report();
}

function stagesNamed(names) {
  const known = Object.keys(STAGES);
  const unknown = names.find((name) => name !== 'all' && !known.includes(name));
  if (unknown === undefined) return known.filter((stage) => names.includes(stage) || names.includes('all'));
  console.error(`there is no stage "${unknown}": choose from ${known.join(', ')}, or all`);
  process.exit(64);
}

/** Turborepo interprets the flags, such as `--filter` and `--affected`, and refuses unknown ones. */
function packageFilter(turboFlags) {
  if (turboFlags.length === 0) return () => true;
  const options = { env: ENVIRONMENT, stdio: ['ignore', 'pipe', 'inherit'], maxBuffer: 2 ** 26 };
  const { status, stdout } = spawnSync(...invocation('turbo', ['run', 'test', '--dry=json', ...turboFlags], options));
  if (status !== 0) process.exit(64);
  const folders = JSON.parse(stdout).tasks.map(({ directory }) => directory.replaceAll(sep, '/'));
  return (path) => folders.includes(packageOf(path));
}

function allTestsOf(stage) {
  return Object.values(testsOf(stage)).flat().filter(isSelected);
}

async function runStages() {
  const checks = stages.includes('checks') && timed('checks', runChecks);
  const programs = ['all', 'basic'].find((set) => stages.some((stage) => STAGES[stage].programs === set));
  if (programs && flags.includes('--install'))
    await timed('installation', () => succeeds('bash', ['.ci/install', programs]));
  if (stages.includes('short')) await timed('short', runShort);
  const long = stages.filter((stage) => stage !== 'checks' && stage !== 'short');
  // Without a build, the tests would run the server of earlier sources.
  if (!long.some(needsBuild) || (await timed('build', build)))
    for (const stage of long) await timed(stage, () => (stage === 'node-versions' ? runOnEachNode() : runLong(stage)));
  await checks;
}

async function timed(name, work) {
  const startMs = performance.now();
  const isPassed = await work();
  outcomes.push({ name, isPassed, seconds: (performance.now() - startMs) / 1000 });
  return isPassed;
}

async function report() {
  const isPassed = outcomes.every((outcome) => outcome.isPassed);
  const total = outcomes.length > 1 ? [{ name: 'total', isPassed, seconds: process.uptime() }] : [];
  console.log();
  for (const { name, isPassed, seconds } of [...outcomes, ...total])
    console.log(`${name.padEnd(14)} ${isPassed ? 'passed' : 'FAILED'} ${seconds.toFixed().padStart(5)} s`);
  const hasTests = stages.some((stage) => stage !== 'checks');
  const summary = ['scripts/summary.mjs', ...resultFiles.filter(existsSync)];
  process.exitCode = (!hasTests || (await succeeds(process.execPath, summary))) && isPassed ? 0 : 1;
}

async function runChecks() {
  const failed = [];
  for (const check of CHECKS) {
    const [program, ...rest] = check.split(' ');
    if (!(await succeeds(program, rest, { isBackground: true }))) failed.push(check);
  }
  for (const check of failed) console.log(`failed: ${check}`);
  return failed.length === 0;
}

/** The tests in tests/ run the built servers and packages, and all others run the sources. */
function needsBuild(stage) {
  return allTestsOf(stage).some((path) => path.startsWith('tests/'));
}

function turboBuild(filters) {
  return succeeds('turbo', ['run', 'build', '--concurrency=2', '--output-logs=errors-only', ...filters]);
}

async function build() {
  if (!(await turboBuild([]))) return false;
  await runScript(fastestNode(), ['tests/e2e/precompile.mjs']); // if it fails, the tests are only slower
  return true;
}

async function runShort() {
  if (needsBuild('short') && !(await turboBuild(SERVERS.map((app) => `--filter=@robustmq/${app}`)))) return false;
  return runJest('short', testsOf('short'), {
    node: process.execPath,
    workers: STAGES.short.workers,
    filesPerBatch: 30,
    labelOf: packageOf,
  });
}

async function runLong(stage) {
  const { workers, config } = STAGES[stage];
  const { files, batched } = testsOf(stage);
  const simulations = files.filter((path) => packageOf(path) === 'tests/simulation');
  const others = files.filter((path) => !simulations.includes(path));
  const passes = await Promise.all([
    runJest(stage, { files: others, batched }, { workers, config }),
    runJest(
      `${stage}-simulated`,
      { files: simulations },
      { config: 'tests/simulation/jest.config.mjs', isBackground: true },
    ),
  ]);
  if (stage === 'packages') passes.push(await runBesidePeers());
  return passes.every(Boolean);
}

async function runBesidePeers() {
  const { paths } = await import(pathToFileURL(join(root, PEERS_CONFIG)).href);
  delete process.env.BESIDE_PEERS; // the configuration sets it for the process that loads it
  const batched = paths.map((path) => `${packageOf(PEERS_CONFIG)}/${path}`);
  return runJest('peers', { batched }, { config: PEERS_CONFIG, workers: STAGES.packages.workers, filesPerBatch: 15 });
}

/** These transports depend on the version of Node. `short` covers the default version. */
async function runOnEachNode() {
  const files = allTestsOf('short').filter((path) => /libuv-tcp-transport|application-transports/.test(path));
  const passes = [];
  for (const major of [22, 24, 26]) {
    const node = installedNode(major);
    if (node)
      passes.push(await runJest(`node-${major}`, { files }, { node, labelOf: (path) => `${path} on Node ${major}` }));
    else console.log(`skipped: Node ${major} is not installed; .ci/run installs it`);
  }
  return passes.every(Boolean);
}

/**
 * Runs the files as one Jest project, so that a source file is transformed once, and no worker is idle between two
 * packages. `labelOf` names the line of the output in which a file is counted.
 */
async function runJest(name, { files = [], batched = [] }, options) {
  const {
    config = 'scripts/jest.pool.config.mjs',
    node = fastestNode(),
    filesPerBatch = 8,
    labelOf = String,
    workers,
    isBackground,
  } = options;
  const directory = `.test-runs/${name}`;
  rmSync(join(root, directory), { recursive: true, force: true });
  mkdirSync(join(root, directory), { recursive: true });
  const labels = Object.fromEntries([
    ...files.filter(isSelected).map((path) => [path, labelOf(path)]),
    ...writeBatches(batched.filter(isSelected), { directory, filesPerBatch }).map(({ path, folder }) => [path, folder]),
  ]);
  if (Object.keys(labels).length === 0) return true;
  const overrides = {
    rootDir: root,
    maxWorkers: workers,
    roots: ['packages', 'apps', 'tools', 'tests', directory].map((folder) => `<rootDir>/${folder}`),
    testMatch: Object.keys(labels).map((path) => `<rootDir>/${path}`),
    reporters: [['<rootDir>/scripts/test-reporter.mjs', { labels }]],
  };
  const [configFile, results] = ['jest.config.mjs', 'results.json'].map((file) => join(root, directory, file));
  writeFileSync(
    configFile,
    `import base from '../../${config}';\nexport default { ...base, ...${JSON.stringify(overrides)} };\n`,
  );
  resultFiles.push(results);
  return runScript(node, ['scripts/jest.mjs', `--config=${configFile}`, '--json', `--outputFile=${results}`], {
    isBackground,
  });
}

function installedNode(major) {
  return [join(INSTALLED, `node-${major}/node_modules/node/bin/node`)].find(existsSync);
}

/** Programs start twice as fast on Node 24 as on Node 20. */
function fastestNode() {
  return installedNode(24) ?? process.execPath;
}

/** The servers that the script starts use the same Node. */
function runScript(node, scriptArgs, options) {
  const PATH = [dirname(node), process.env.PATH, join(INSTALLED, 'conda/bin')].join(delimiter);
  return succeeds(node, scriptArgs, { ...options, env: { PATH } });
}

/** A program in the background has no deadlines, so it gets only the CPU time that the others leave. */
async function succeeds(program, programArgs, { env, isBackground } = {}) {
  const child = spawn(...invocation(program, programArgs, { env: { ...ENVIRONMENT, ...env } }));
  await once(child, 'spawn');
  if (isBackground) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  const [status] = await once(child, 'exit');
  return status === 0;
}
