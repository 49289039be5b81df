#!/usr/bin/env node
// node tests/e2e/build-earlier.mjs COMMIT
//
// Builds the server of an earlier commit with the dependencies of that commit, caches it in ~/.cache/robustmq, and
// prints the path of its launcher. Exits with 77 if the commit or its dependencies are unavailable.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const [given] = process.argv.slice(2);
if (!given) throw new Error('usage: build-earlier.mjs COMMIT');
const root = fileURLToPath(new URL('../..', import.meta.url));
const commit = releaseOf(given) ?? given;
const cache = join(homedir(), '.cache/robustmq');
const place = join(cache, `server-${commit}`);
if (!existsSync(place)) build();
console.log(join(place, 'bin/robust-server'));

/** A recorded commit precedes the one that sets the version, and nodes admit each other by their versions. */
function releaseOf(parent) {
  const log = ['log', '--grep=^release: [0-9]', '--format=%P %H'];
  const { stdout } = spawnSync('git', log, { cwd: root, encoding: 'utf8' });
  const line = stdout?.split('\n').find((one) => one.startsWith(parent));
  return line?.split(' ').at(-1).slice(0, 8);
}

function build() {
  mkdirSync(cache, { recursive: true });
  const sources = mkdtempSync(join(cache, 'building-'));
  process.on('exit', () => rmSync(sources, { recursive: true, force: true }));
  const archive = join(sources, 'sources.tar');
  const inClone = { cwd: root, stdio: 'ignore' };
  if (spawnSync('git', ['archive', `--output=${archive}`, commit], inClone).status !== 0)
    skip(`this clone has no commit ${commit} (git fetch --unshallow)`);
  execFileSync('tar', ['-xf', archive, '-C', sources]);

  const pnpm = join(root, 'node_modules/.bin/pnpm');
  const what = ['--frozen-lockfile', '--prefer-offline', '--prod', '--filter=@robustmq/robust-server...'];
  const toStderr = { cwd: sources, stdio: ['ignore', 2, 2] };
  if (spawnSync(pnpm, ['install', '--reporter=silent', ...what], toStderr).status !== 0)
    skip(`the dependencies of the server at ${commit} cannot be installed`);
  mkdirSync(join(sources, 'node_modules'), { recursive: true });
  symlinkSync(join(root, 'node_modules/esbuild'), join(sources, 'node_modules/esbuild'));
  const app = join(sources, 'apps/robust-server');
  execFileSync(process.execPath, [join(sources, 'scripts/bundle.mjs')], { ...toStderr, cwd: app });
  if (!existsSync(place)) renameSync(join(app, 'dist'), place); // a concurrent build may have finished first
}

function skip(reason) {
  console.error(reason);
  process.exit(77);
}
