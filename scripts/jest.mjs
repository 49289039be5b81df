#!/usr/bin/env node
// Runs Jest with ESM support, and writes JSON results for scripts/summary.mjs. In a package, it runs the named tests,
// or all tests. In the repository root, it runs the packages of POOLED together, so that Jest and its workers start
// only once and no core is idle between two packages. TESTED_PART=short or TESTED_PART=long selects a subset.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import preset from '../jest.preset.mjs';
import { longestTestsIn, longTestsIn, POOLED, shortTestsIn } from './long-tests.mjs';
import { writeBatches } from './test-batches.mjs';
import { ESM_FLAGS } from './test-global-setup.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const current = relative(root, process.cwd()).replaceAll(sep, '/');
const part = process.env.TESTED_PART;
const folders = (current === '' ? POOLED : [current]).filter((one) => part !== 'long' || longTestsIn(one).length > 0);
if (folders.length === 0) process.exit(0);

const jest = createRequire(import.meta.url).resolve('jest/bin/jest');
/** A worker retains hundreds of megabytes, and its next test file needs the same bytecode again. */
const FEWER_COLLECTIONS = [
  '--initial-old-space-size=1024',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--no-memory-reducer',
  '--no-flush-bytecode',
];
const NODE_MAJOR = Number.parseInt(process.versions.node, 10);
/** By major version, because Node refuses to start with a V8 flag that it does not have. */
const V8_FLAGS = {
  // Optimized code is discarded with each test file, so only what runs for long is worth optimizing.
  20: [...FEWER_COLLECTIONS, '--interrupt-budget=1000000'],
  // By default V8 marks the whole heap after every 64 MiB of buffers.
  24: [...FEWER_COLLECTIONS, '--external-memory-accounted-in-global-limit'],
};
const flags = [...ESM_FLAGS, ...(V8_FLAGS[NODE_MAJOR] ?? [])];
/** The long subset includes a second run with this configuration, if a package has one. */
const PEERS = 'jest.peers.config.mjs';
const BATCHES = join(root, '.test-batches');

const results = part === undefined || part === 'short' ? '.test-results.json' : `.test-results.${part}.json`;
const statuses = [run(current, results, current === '' ? inPool(folders.flatMap(filesOf)) : selection())];
for (const folder of part === 'long' ? folders : [])
  if (existsSync(join(root, folder, PEERS))) statuses.push(await runBesidePeers(folder));
process.exit(statuses.find((status) => status !== 0) ?? 0);

function selection() {
  const long = longTestsIn(current);
  if (part === 'long') return ['--runTestsByPath', ...long];
  return part === 'short' ? long.map((path) => `--testPathIgnorePatterns=/${path}$`) : [];
}

function filesOf(folder) {
  const short =
    part === 'long' ? [] : writeBatches(shortTestsIn(folder), { folder, directory: join(BATCHES, 'short') });
  if (part === 'short') return short;
  const longest = longestTestsIn(folder);
  const others = longTestsIn(folder).filter((path) => !longest.includes(path));
  const long = writeBatches(others, { folder, directory: join(BATCHES, 'long'), filesPerBatch: 8 });
  return [...longest.map((path) => join(root, folder, path)), ...long, ...short];
}

async function runBesidePeers(folder) {
  const { default: config, paths } = await import(pathToFileURL(join(root, folder, PEERS)).href);
  const { displayName, testNamePattern, setupFilesAfterEnv } = config;
  const files = writeBatches(paths, { folder, directory: join(BATCHES, 'peers'), filesPerBatch: 15 });
  const args = inPool(files, { displayName, testNamePattern, setupFilesAfterEnv });
  return run(folder, '.test-results.peers.json', args);
}

/** All packages are one Jest project, so that a source file is transformed once for all of them. */
function inPool(files, overrides = {}) {
  const config = {
    ...preset,
    rootDir: root,
    roots: [...POOLED.map((folder) => join(root, folder)), BATCHES].filter(existsSync),
    testMatch: files.map((file) => `<rootDir>/${relative(root, file).replaceAll(sep, '/')}`),
    // Many tests wait for disks and sockets, so a third worker can use the idle CPU.
    maxWorkers: 3,
    // Jest does not free all the memory of a test file. Before Node 24, each file also leaves an AsyncLocalStorage that
    // slows down every later promise of its worker, so workers are replaced sooner.
    workerIdleMemoryLimit: NODE_MAJOR < 24 ? '500MB' : '1500MB',
    ...overrides,
  };
  return ['--config', JSON.stringify(config)];
}

function run(folder, resultsFile, args) {
  const reporting = ['--json', `--outputFile=${resultsFile}`, '--passWithNoTests'];
  const { status } = spawnSync(process.execPath, [...flags, jest, ...reporting, ...args, ...process.argv.slice(2)], {
    cwd: join(root, folder),
    stdio: ['ignore', 'ignore', 'inherit'],
    env: { ...process.env, UV_THREADPOOL_SIZE: process.env.UV_THREADPOOL_SIZE ?? '16' },
  });
  return status ?? 1;
}
