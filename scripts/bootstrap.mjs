#!/usr/bin/env node
// The entry point of `npm start`, `npm test`, `npm run test:all|example|package|release` and the launchers in bin/. It
// installs the pinned pnpm and the locked dependencies, builds, and runs the task. It needs no installed package.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { basename, join } from 'node:path';
import { installDependencies, invocation, root, run } from './run.mjs';

const [task, ...rest] = process.argv.slice(2);

/** The lockfile from which `npm start` installed its part; pnpm keeps a copy of its own for a whole installation. */
const START_LOCK = 'node_modules/.start-lock.yaml';

const SERVERS = ['robust-server', 'meta-only', 'broker-only'];
/** Selects the test packages that are not in the pool of scripts/jest.mjs. */
const OF_SERVERS = ['--filter=./tests/*', '--filter=!./tests/dashboard'];
/** Listed at the end of a test run, because a failed build or type check is not among the test results. */
const failedCommands = [];
/** The parts of the long tests. `test-part NAME` runs one. `servers` and `simulation` need `build` first. */
const LONG_PARTS = {
  build: prepareLong,
  servers: () => testEach('long', [...OF_SERVERS, '--filter=!@robustmq/simulation']),
  packages: () => testPool('long'),
  simulation: () => testEach('long', ['--filter=@robustmq/simulation'], constants.priority.PRIORITY_LOW),
  'planted-faults': () =>
    runProgram('pnpm', ['--filter=@robustmq/simulation', 'test:planted'], { env: { TESTED_PART: 'planted' } }),
};

requireNode();
if (task === 'start') {
  // The launchers in bin/ never rebuild, so this also updates the other servers that have been used.
  for (const app of SERVERS) if (app === 'robust-server' || existsSync(launcherOf(app))) buildServer(app);
  const onWindows = [process.execPath, join(root, 'apps/robust-server/dist/robust-server.launcher.mjs')];
  const [program, ...args] = process.platform === 'win32' ? onWindows : [launcherOf('robust-server')];
  runInForeground(program, [...args, 'start', ...rest]);
} else if (task === 'build') {
  buildServer(rest[0] ?? 'robust-server');
} else if (task === 'install') {
  installAll();
} else if (task === 'example') {
  runExample(rest[0]);
} else if (task === 'test-part') {
  if (!Object.hasOwn(LONG_PARTS, rest[0]))
    fail(64, `usage: bootstrap.mjs test-part ${Object.keys(LONG_PARTS).join('|')}`);
  installAll();
  await LONG_PARTS[rest[0]]();
  if (failedCommands.length > 0) fail(1, `failed: ${failedCommands.join('; ')}`);
} else if (task === 'test-kafka') {
  installAll();
  buildServer('robust-server');
  run(process.execPath, [join(root, 'scripts/jest.mjs'), ...rest], join(root, 'tests/kafka'));
} else {
  installAll();
  if (task === 'test') await runTests('short', [testShort]);
  else if (task === 'test-long') await runTests('all', [testLong]);
  else if (task === 'test-all') await runTests('all', [testShort, testLong]);
  else if (task === 'package' || task === 'release')
    run(process.execPath, [join(root, `scripts/${task}.mjs`), ...rest], process.cwd());
  else
    fail(
      64,
      `usage: bootstrap.mjs start|build|install|example|test|test-long|test-all|test-part|test-kafka|package|release, not "${task ?? ''}"`,
    );
}

function requireNode() {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  if (major > 20 || (major === 20 && minor >= 19)) return;
  fail(
    69,
    `RobustMQ needs Node.js 20.19 or newer, this is ${process.version}: install a newer one from https://nodejs.org`,
  );
}

/** pnpm keeps a copy of the lockfile it installed from: the same bytes mean there is nothing to do. */
function isInstalled() {
  const installed = read('node_modules/.pnpm/lock.yaml');
  return installed !== undefined && installed === read('pnpm-lock.yaml');
}

function installAll() {
  if (!isInstalled()) installDependencies([]);
}

/** The server needs only a sixth of the development dependencies. */
function installForStart() {
  if (isInstalled() || read(START_LOCK) === read('pnpm-lock.yaml')) return;
  installDependencies(['--prod', ...SERVERS.map((app) => `--filter=@robustmq/${app}...`)]);
  writeFileSync(join(root, START_LOCK), read('pnpm-lock.yaml'));
}

function launcherOf(app) {
  return join(root, 'apps', app, 'dist/bin', app);
}

function buildServer(app) {
  if (!SERVERS.includes(app)) fail(64, `there is no server "${app}": choose one of ${SERVERS.join(', ')}`);
  installForStart();
  if (!isOlderThanSources(launcherOf(app))) return;
  console.error(`Building ${app} …`);
  run(process.execPath, [join(root, 'scripts/bundle.mjs')], join(root, 'apps', app));
}

function runExample(name) {
  const examples = join(root, 'examples');
  const names = readdirSync(examples).filter((one) => existsSync(join(examples, one, 'package.json')));
  if (!names.includes(name)) fail(64, `usage: npm run example NAME, where NAME is one of ${names.join(', ')}`);
  if (isOlderThanSources(join(root, 'dist/robustmq/package.json'))) {
    installAll();
    console.error('Building the robustmq package …');
    run(process.execPath, [join(root, 'scripts/distribution/example-package.mjs')]);
  }
  // This links the package, and installs what else the example needs.
  const link = ['install', '--prefer-offline', '--no-package-lock', '--no-audit', '--no-fund', '--loglevel=error'];
  run('npm', link, join(examples, name));
  runInForeground('npm', ['start', '--silent'], join(examples, name));
}

function runInForeground(command, args, cwd) {
  // An interactive Ctrl-C reaches the whole process group, so the server gets it from the terminal; a signal
  // sent to this process alone is passed on.
  const server = spawn(...invocation(command, args, { cwd, stdio: 'inherit' }));
  // On Windows, every signal comes from the console, and kill() would terminate the server.
  const forward = (signal) => process.platform === 'win32' || server.kill(signal);
  for (const signal of ['SIGTERM', 'SIGHUP', 'SIGBREAK']) process.on(signal, () => forward(signal));
  process.on('SIGINT', () => {
    if (!process.stdin.isTTY) forward('SIGINT');
  });
  server.on('exit', (code, signal) => process.exit(code ?? (signal === 'SIGINT' ? 130 : 143)));
}

/** Directories count too: their mtime changes when a file is added or removed. */
function isOlderThanSources(built) {
  if (!existsSync(built)) return true;
  const builtMs = statSync(built).mtimeMs;
  const packages = readdirSync(join(root, 'packages')).map((name) => `packages/${name}`);
  const folders = [...packages, ...[...SERVERS, 'dashboard'].map((app) => `apps/${app}`)];
  const sources = folders.flatMap((folder) => [`${folder}/package.json`, `${folder}/src`]);
  const isNewer = (path) => {
    if (!existsSync(path)) return false;
    const found = statSync(path);
    return (
      found.mtimeMs > builtMs || (found.isDirectory() && readdirSync(path).some((name) => isNewer(join(path, name))))
    );
  };
  return [...sources, 'pnpm-lock.yaml', 'patches', 'scripts', 'packaging/debian'].some((path) =>
    isNewer(join(root, path)),
  );
}

async function runTests(summary, parts) {
  for (const part of parts) await part(rest);
  for (const command of failedCommands) console.log(`failed: ${command}`);
  run(process.execPath, [join(root, 'scripts/summary.mjs'), summary]);
  process.exit(failedCommands.length > 0 ? 1 : 0);
}

/** Arguments go to Turborepo, which then runs each selected package separately. */
async function testShort(args) {
  await removeResults('short');
  if (args.length > 0) return testEach('short', args);
  await testPool('short');
  await testEach('short', OF_SERVERS);
}

/**
 * Most long tests wait for servers and disks. The simulations and the type check need only CPU time and have no
 * deadlines, so they run beside those tests at the lowest priority.
 */
async function testLong(args) {
  await prepareLong();
  const priority = constants.priority.PRIORITY_LOW;
  const background = [runProgram('pnpm', ['typecheck'], { priority })];
  if (args.length > 0) {
    await testEach('long', args);
  } else {
    background.push(LONG_PARTS.simulation());
    await LONG_PARTS.servers();
    await LONG_PARTS.packages();
  }
  await Promise.all(background);
}

async function prepareLong() {
  await removeResults('long');
  await turbo(['build', '--concurrency=2']);
  await runProgram(process.execPath, [join(root, 'tests/e2e/precompile.mjs')], { isOptional: true });
}

/** Results of an earlier run would be counted twice. */
async function removeResults(part) {
  const { resultFiles } = await import('./long-tests.mjs');
  for (const path of resultFiles(part)) rmSync(path);
}

function testPool(part) {
  return runProgram(process.execPath, [join(root, 'scripts/jest.mjs')], { env: { TESTED_PART: part } });
}

/** One package's tests at a time: Jest already uses all cores, and tests that share them starve each other. */
function testEach(part, args, priority) {
  return turbo(['test', '--concurrency=1', '--continue', ...args], { env: { TESTED_PART: part }, priority });
}

function turbo(args, options) {
  return runProgram('turbo', ['run', ...args, '--output-logs=new-only'], options);
}

async function runProgram(program, args, { env, priority, isOptional } = {}) {
  const child = spawn(
    ...invocation(program, args, { env: { ...env, TURBO_TELEMETRY_DISABLED: '1', DO_NOT_TRACK: '1' } }),
  );
  await once(child, 'spawn');
  if (priority !== undefined) setPriority(child.pid, priority);
  const [status] = await once(child, 'exit');
  if (status !== 0 && !isOptional) failedCommands.push([basename(program), ...args].join(' '));
}

function read(path) {
  const file = join(root, path);
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined;
}

function fail(code, message) {
  console.error(message);
  process.exit(code);
}
