#!/usr/bin/env node
// Runs all CI checks in one read-only command.
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const steps = [
  ['format and lint', 'pnpm', ['lint']],
  ['unused files and dependencies', 'pnpm', ['knip']],
  ['proto lint', 'buf', ['lint', 'proto']],
  ['generated code is what the protos say', 'pnpm', ['gen:check']],
  ['the reference is what the code says', process.execPath, ['scripts/reference.mjs', '--check']],
  ['the API reference and reports are current', process.execPath, ['tools/api-docs/generate.mjs', '--check']],
  ['build, types, tests, tidiness', process.execPath, ['scripts/bootstrap.mjs', 'test-all']],
];

const failed = [];
for (const [name, command, args] of steps) {
  console.log(`\n== ${name}`);
  const { status } = spawnSync(command, args, {
    cwd: root,
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, PATH: `${join(root, 'node_modules/.bin')}:${process.env.PATH}` },
  });
  if (status !== 0) failed.push(name);
}
console.log(failed.length === 0 ? '\nverified' : `\nnot verified: ${failed.join('; ')}`);
process.exit(failed.length === 0 ? 0 : 1);
