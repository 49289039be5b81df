#!/usr/bin/env node
// The entry point of `npm start`, `npm test`, `npm run test:all|example|package|release` and the launchers in bin/. It
// installs the pinned pnpm and the locked dependencies, builds, and runs the task. It needs no installed package.
import { spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { installDependencies, invocation, root, run } from './run.mjs';
import { STAGES } from './stages.mjs';

const [task, ...rest] = process.argv.slice(2);

/** The lockfile from which `npm start` installed its part; pnpm keeps a copy of its own for a whole installation. */
const START_LOCK = 'node_modules/.start-lock.yaml';

const SERVERS = ['robust-server', 'meta-only', 'broker-only'];
/** The stages that `npm run test:all` leaves out: they need Java or other versions of Node, or test the simulators. */
const SEPARATE_STAGES = ['kafka', 'node-versions', 'planted-faults'];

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
} else if (task === 'test-kafka') {
  installAll();
  buildServer('robust-server');
  run(process.execPath, [join(root, 'scripts/jest.mjs'), ...rest], join(root, 'tests/kafka'));
} else if (task === 'test-all') {
  runScript('test', [...Object.keys(STAGES).filter((stage) => !SEPARATE_STAGES.includes(stage)), ...rest]);
} else if (task === 'test' || task === 'package' || task === 'release') {
  runScript(task, rest);
} else {
  fail(
    64,
    `usage: bootstrap.mjs start|build|install|example|test|test-all|test-kafka|package|release, not "${task ?? ''}"`,
  );
}

function runScript(name, args) {
  installAll();
  run(process.execPath, [join(root, `scripts/${name}.mjs`), ...args], process.cwd());
}

function requireNode() {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  if (major > 22 || (major === 22 && minor >= 3) || (major === 20 && minor >= 19)) return;
  fail(
    69,
    `RobustMQ needs Node.js 20.19, or 22.3 or newer, this is ${process.version}: install a newer one from https://nodejs.org`,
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

function read(path) {
  const file = join(root, path);
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined;
}

function fail(code, message) {
  console.error(message);
  process.exit(code);
}
