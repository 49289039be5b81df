#!/usr/bin/env node
// Runs Jest with ESM support, and with the V8 flags that suit its workers. The arguments are Jest's.
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { ESM_FLAGS } from './test-global-setup.mjs';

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

const { status } = spawnSync(process.execPath, [...flags, jest, '--passWithNoTests', ...process.argv.slice(2)], {
  stdio: ['ignore', 'ignore', 'inherit'],
  env: { ...process.env, UV_THREADPOOL_SIZE: process.env.UV_THREADPOOL_SIZE ?? '16' },
});
process.exit(status ?? 1);
