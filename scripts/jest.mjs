#!/usr/bin/env node
// Runs Jest in the current package with ESM support, and writes JSON results for scripts/summary.mjs. TESTED_PART=short
// or TESTED_PART=long selects a subset. Otherwise it runs the named tests, or all tests.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { longTestsIn } from './long-tests.mjs';
import { testedSources } from './tested-sources.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const folder = relative(root, process.cwd()).replaceAll(sep, '/');
const part = process.env.TESTED_PART;
const long = longTestsIn(folder);
if (part === 'long' && long.length === 0) process.exit(0);

const jest = createRequire(import.meta.url).resolve('jest/bin/jest');
const flags = ['--experimental-vm-modules', '--disable-warning=ExperimentalWarning'];
const results = part === 'long' ? '.test-results.long.json' : '.test-results.json';
const reportingTo = (file) => ['--json', `--outputFile=${file}`, '--passWithNoTests'];
/** The long subset includes a second run with this configuration, if the package has one. */
const PEERS = 'jest.peers.config.mjs';
// Most long package tests wait for disks and sockets, so a third worker can use the idle CPU.
const workers = folder.startsWith('packages/') ? ['--maxWorkers=3'] : [];
const chosen = {
  long: [...workers, '--runTestsByPath', ...long],
  short: long.map((path) => `--testPathIgnorePatterns=/${path}$`),
};
/** The sources are bundled if many tests import them. Otherwise Jest loads each file separately. */
const isBundled = part !== undefined && folder.startsWith('packages/') && folder !== 'packages/stdx';
const bundle = isBundled ? await testedSources() : '';
const statuses = [run([...reportingTo(results), ...(chosen[part] ?? [])], bundle)];
if (part === 'long' && existsSync(PEERS))
  statuses.push(run([...reportingTo('.test-results.peers.json'), '--config', PEERS], bundle));
process.exit(statuses.find((status) => status !== 0) ?? 0);

function run(args, sources) {
  const { status } = spawnSync(process.execPath, [...flags, jest, ...args, ...process.argv.slice(2)], {
    stdio: ['ignore', 'ignore', 'inherit'],
    env: { ...process.env, TESTED_SOURCES: sources, UV_THREADPOOL_SIZE: process.env.UV_THREADPOOL_SIZE ?? '16' },
  });
  return status ?? 1;
}
