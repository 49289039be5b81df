// Starts the tools of the build on every platform. It imports only Node's own modules.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = join(dirname(fileURLToPath(import.meta.url)), '..');
export const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** Returns the arguments of spawn(), with the development dependencies on the PATH. */
export function invocation(command, args, options) {
  const PATH = join(root, 'node_modules/.bin') + delimiter + (options.env?.PATH ?? process.env.PATH);
  const env = { ...process.env, ...options.env, PATH };
  const all = { cwd: root, stdio: ['ignore', 'inherit', 'inherit'], ...options, env };
  if (process.platform !== 'win32' || command === process.execPath) return [command, args, all];
  // npm and the tools that it installs are batch files, which only cmd.exe can run.
  return [[command, ...args.map((arg) => `"${arg}"`)].join(' '), [], { ...all, shell: true }];
}

/** Exits if the command fails. */
export function run(command, args, cwd = root) {
  const { status, error } = spawnSync(...invocation(command, args, { cwd }));
  if (error) console.error(`cannot run ${command}: ${error.message}`);
  if (status !== 0) process.exit(status ?? 1);
}

/** Installs the locked dependencies with the pinned pnpm. */
export function installDependencies(flags) {
  const pnpm = manifest.packageManager.replace(/\+.*$/, '');
  console.error(`Installing dependencies with ${pnpm} (first run, or the lockfile changed) …`);
  run('npx', ['--yes', pnpm, 'install', '--frozen-lockfile', '--prefer-offline', '--reporter=append-only', ...flags]);
}
