// The bytecode cache of the commands.

import { execFile } from 'node:child_process';
import { chmod, chown, cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { repositoryRoot, runCommand } from '../src/server-process.js';

const TIMEOUT_MS = 120_000;
const SUCCESS = { code: 0, stderr: '' };

let home: string;
let cache: string;

beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'command-cache-'));
  cache = join(home, 'cache');
});
afterEach(() => rm(home, { recursive: true, force: true }));

const run = (args: string, options: Parameters<typeof runCommand>[1] = {}) =>
  runCommand(args.split(' '), { cwd: home, ...options, env: { NODE_COMPILE_CACHE: cache, ...options.env } });

async function cacheFiles(): Promise<string[]> {
  const all = await readdir(home, { recursive: true });
  return all.filter((path) => /^cache\/commands-\d+\/./.test(path)).map((path) => join(home, path));
}

/** Returns the only cache file. Each write replaces it, and so changes its identity. */
async function cacheFile(): Promise<{ readonly path: string; readonly identity: string }> {
  const [path = '', ...others] = await cacheFiles();
  expect(others).toEqual([]);
  const { ino, ctimeMs } = await stat(path);
  return { path, identity: `${ino} ${ctimeMs}` };
}

describe('the bytecode of the commands', () => {
  it(
    'is written once for each command that succeeds, and again if it is damaged',
    async () => {
      const version = await run('version');
      expect(version).toMatchObject(SUCCESS);
      const first = await cacheFile();
      expect(await run('version')).toEqual(version);
      expect(await run('no-such-command')).toMatchObject({ code: 64 });
      expect(await cacheFile()).toEqual(first);

      expect(await run('config print')).toMatchObject(SUCCESS);
      const second = await cacheFile();
      expect(second).not.toEqual(first);
      expect(await run('version')).toEqual(version);
      expect(await cacheFile()).toEqual(second);

      const bytes = await readFile(second.path);
      for (const damaged of [bytes.fill(0xff, 1000), Buffer.alloc(0)]) {
        await writeFile(second.path, damaged);
        expect(await run('version')).toEqual(version);
        expect((await readFile(second.path)).equals(damaged)).toBe(false);
      }
    },
    TIMEOUT_MS,
  );

  it(
    'is not used for another bundle of the same length',
    async () => {
      const installed = join(home, 'installed');
      await cp(join(repositoryRoot, 'apps/robust-server/dist'), installed, { recursive: true });
      const launcher = join(installed, 'bin/robust-server');
      expect((await run('version --help', { launcher })).stdout).toContain('print the version');
      const bundle = join(installed, 'robust-server.mjs');
      const text = await readFile(bundle, 'latin1');
      await writeFile(bundle, text.replace(/print( (\\\n)?the (\\\n)?version)/g, 'PRINT$1'), 'latin1');
      expect((await run('version --help', { launcher })).stdout).toContain('PRINT the version');
    },
    TIMEOUT_MS,
  );

  it.each(['robust-server', 'broker-only'] as const)(
    'runs the commands of %s',
    async (app) => {
      expect((await run('version', { app })).stdout).toMatch(new RegExp(`${app}\\b`));
      await cacheFile();
    },
    TIMEOUT_MS,
  );

  it(
    'can import a plug-in and the files beside the bundle',
    async () => {
      await writeFile(join(home, 'plugin.mjs'), "await 0; console.log('imported'); export default () => {};");
      const bridge = '[bridges.out]\nurl = "mqtt://127.0.0.1:1"\nout = ["a/#"]\n';
      await writeFile(join(home, 'c.toml'), `[mqtt]\nplugins = ["./plugin.mjs"]\n${bridge}`);
      const uncached = await run('config check --config c.toml');
      expect(uncached).toMatchObject({ code: 0, stdout: expect.stringContaining('imported') });
      expect(await run('config check --config c.toml')).toEqual(uncached);
    },
    TIMEOUT_MS,
  );

  it(
    'is left out if the cache is disabled or cannot be written',
    async () => {
      expect(await run('version', { env: { NODE_DISABLE_COMPILE_CACHE: '1' } })).toMatchObject(SUCCESS);
      expect(await run('version', { env: { NODE_COMPILE_CACHE: '', HOME: '' } })).toMatchObject(SUCCESS);
      await writeFile(cache, 'a file instead of a directory');
      expect(await run('version')).toMatchObject(SUCCESS);
      expect(await cacheFiles()).toEqual([]);
    },
    TIMEOUT_MS,
  );

  (process.getuid?.() === 0 ? it : it.skip)(
    'is not read from a file of another account',
    async () => {
      await run('version');
      await chown((await cacheFile()).path, 65_534, 65_534);
      expect(await run('version')).toMatchObject(SUCCESS);
      expect((await stat((await cacheFile()).path)).uid).toBe(0);
    },
    TIMEOUT_MS,
  );

  it.each([
    [0o755, ['.cache']],
    [0o775, []],
    [0o1757, []],
  ])(
    'is kept only in a home to which nobody else may write: %i',
    async (mode, entries) => {
      await chmod(home, mode);
      expect(await run('version', { env: { NODE_COMPILE_CACHE: '', HOME: home } })).toMatchObject(SUCCESS);
      expect(await readdir(home)).toEqual(entries);
      const ofExecutable = `import('${repositoryRoot}scripts/executable/launch-settings.mjs')
        .then(({ launchSettings }) => console.log(launchSettings(process.env).env.NODE_COMPILE_CACHE ?? ''))`;
      const { stdout } = await promisify(execFile)(process.execPath, ['--eval', ofExecutable], { env: { HOME: home } });
      expect(stdout.includes(home)).toBe(entries.length > 0);
    },
    TIMEOUT_MS,
  );

  it(
    'names the versions of Node that can load it',
    async () => {
      await writeFile(join(home, 'node-22.2.cjs'), 'delete process.getBuiltinModule;');
      expect(await run('version', { env: { NODE_OPTIONS: '--require ./node-22.2.cjs' } })).toMatchObject({
        code: 69,
        stderr: expect.stringContaining('22.3 or newer'),
      });
    },
    TIMEOUT_MS,
  );

  it.each(['start', 'serve', '--config c.toml start'])('is not used by a server: %s', async (args) => {
    const launcher = join(repositoryRoot, 'apps/robust-server/dist/bin/robust-server');
    const { stdout } = await promisify(execFile)(launcher, args.split(' '), {
      env: { PATH: process.env['PATH'], ROBUSTMQ_NODE: 'echo' },
    });
    expect(stdout).toContain(`/robust-server.mjs ${args}`);
  });
});
