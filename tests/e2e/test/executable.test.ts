// The single executable, alone in its directory and without Node on the PATH.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { commandsIn } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand, type ServerOptions, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { canMount, mountSmall, unmount } from '../src/small-disk.js';
import { canCreateRoot, ThrowawayRoot } from '../src/throwaway-root.js';

const run = promisify(execFile);
const MESSAGES = Array.from({ length: 100 }, (_, index) => String(index));

(process.platform === 'linux' ? describe : describe.skip)('the executable', () => {
  let scratch = '';
  let launcher = '';
  let env: Record<string, string> = {};

  beforeAll(async () => {
    scratch = await mkdtemp(join(tmpdir(), 'robustmq-executable-'));
    const home = join(scratch, 'é 100% #1');
    await mkdir(home);
    const build = `(await import('./scripts/distribution/executable.mjs')).writeExecutable('${home}', 'linux-${process.arch}')`;
    await run(process.execPath, ['--input-type=module', '--eval', build], { cwd: repositoryRoot });
    launcher = join(home, (await readdir(home)).sort()[0] ?? '');
    await rm(`${launcher}.cdx.json`);
    env = { PATH: home, HOME: scratch };
  }, 600_000);
  afterEach(cleanUp);
  afterAll(() => rm(scratch, { recursive: true, force: true }), 60_000);

  const emptyDirectory = () => mkdtemp(join(scratch, 'empty-'));
  const command = (...args: string[]) => runCommand(args, { launcher, env, cwd: scratch });

  function start(options: ServerOptions): ServerProcess {
    const server = new ServerProcess({ launcher, ...options, env: { ...env, ...options.env } });
    cleanups.push(() => server.end('SIGKILL'));
    return server;
  }

  async function queueMessages(url: string): Promise<void> {
    const subscriber = await connect(url, DASHBOARD);
    await subscriber.subscribeAsync('orders', { qos: 1 });
    await subscriber.endAsync();
    const publisher = await connect(url, { reconnectPeriod: 0 });
    await Promise.all(MESSAGES.map((text) => publisher.publishAsync('orders', text, { qos: 1 })));
    await publisher.endAsync();
  }

  async function expectMessages(url: string): Promise<void> {
    const inbox = await resume(url);
    expect(await inbox.until(({ length }) => length >= MESSAGES.length)).toEqual(MESSAGES);
    await inbox.client.endAsync();
  }

  it('keeps queued messages over SIGKILL, serves the dashboard, and leaves only its data', async () => {
    const cwd = await emptyDirectory();
    const options = { cwd, env: { TMPDIR: cwd, ROBUSTMQ_MEMORY_LIMIT_MIB: '2048' } };
    const first = start(options);
    await queueMessages(`mqtt://${(await first.ready()).mqtt}`);
    await first.end('SIGKILL');
    const second = start(options);
    const { mqtt, http } = await second.ready();
    await expectMessages(`mqtt://${mqtt}`);

    const page = await fetch(`http://${http}/`);
    const [script = 'missing'] = /[^"]+\.js/.exec(await page.text()) ?? [];
    expect((await fetch(new URL(script, page.url))).headers.get('content-type')).toContain('javascript');
    expect(await (await fetch(`http://${http}/metrics`)).text()).toMatch(/^memory_heap_limit_bytes\S* 1342177280$/m);
    expect(second.transcript()).toContain(`'${launcher}' dashboard`);
    expect(await command('stop', '--data-path', join(cwd, 'data'))).toMatchObject({ code: 0 });
    expect(await second.exited).toMatchObject({ code: 0 });
    expect(await readdir(cwd)).toEqual(['data']);
    expect(await readdir(dirname(launcher))).toEqual([basename(launcher)]);
  }, 180_000);

  it('forms a cluster with links named meta-only and broker-only', async () => {
    const links = ['meta-only', 'robust-server', 'broker-only'] as const;
    await using cluster = await ServingTogether.prepare([1, 2, 3]);
    for (const name of links) await symlink(launcher, join(scratch, name));
    await Promise.all(
      links.map((app, index) => cluster.run(index + 1, {}, { app, launcher: join(scratch, app), env, peers: [1, 2] })),
    );
    for (const [index, name] of links.entries())
      expect(cluster.serverOf(index + 1).transcript()).toMatch(new RegExp(`${name} \\S+ starts node`));
    await queueMessages(cluster.urlOf(2));
    await expectMessages(cluster.urlOf(3));
  }, 180_000);

  it('runs listener processes and a plug-in package that has only an ES module', async () => {
    const cwd = await emptyDirectory();
    const plugin = join(cwd, 'node_modules/marker');
    await mkdir(plugin, { recursive: true });
    await writeFile(join(plugin, 'package.json'), '{"exports": {"import": "./index.mjs"}}');
    await writeFile(join(plugin, 'index.mjs'), "import fs from 'fs'; export default () => fs.mkdirSync('installed');");
    await writeFile(join(cwd, 'server.toml'), 'mqtt = { processes = 2, plugins = ["marker"] }');
    const server = start({ cwd, args: ['--config', 'server.toml'] });
    const { mqtt = '' } = await server.ready();
    expect(existsSync(join(cwd, 'installed'))).toBe(true);
    const listeners = async () => (await run('ss', ['-Hltnp', `sport = :${mqtt.split(':')[1]}`])).stdout;
    await until(async () => (await listeners()).match(/pid=\d+/g)?.some((pid) => pid !== `pid=${server.pid}`) === true);
  }, 180_000);

  it('has the drivers and the licence notices', async () => {
    const url = `postgres://user@127.0.0.1:${await freePort()}/db`;
    const bridge = `bridges.db = { url = "${url}", out = ["#"], table = "t", columns = { time = "\${time}" } }`;
    await writeFile(join(scratch, 'bridge.toml'), bridge);
    const check = await command('bridges', 'check', 'db', '--config', 'bridge.toml');
    expect(check.stdout + check.stderr).toMatch(/refused/i);
    const { stdout } = await command('--licenses');
    for (const name of ['node', 'pg', 'ioredis', '@aws-sdk/client-s3', 'classic-level'])
      expect(stdout).toMatch(new RegExp(`^${name} \\d\\S+ \\(`, 'm'));
  }, 120_000);

  it('refuses an invalid memory limit, and takes no option for Node from its arguments', async () => {
    const invalid = await runCommand(['version'], { launcher, env: { ROBUSTMQ_MEMORY_LIMIT_MIB: '2G' } });
    expect(invalid).toMatchObject({ code: 64, stderr: expect.stringContaining('without a unit') });
    await writeFile(join(scratch, 'preloaded.cjs'), 'process.exit(42)');
    expect((await command('version', '--', '--node-options=--require=./preloaded.cjs')).code).not.toBe(42);
  }, 60_000);

  (canMount() ? it : it.skip)(
    'loads LevelDB through the data directory if TMPDIR is noexec, or says what to do',
    async () => {
      const TMPDIR = await emptyDirectory();
      mountSmall(TMPDIR, 1024);
      cleanups.push(async () => unmount(TMPDIR));
      await run('mount', ['-o', 'remount,noexec', TMPDIR]);
      await start({ cwd: TMPDIR, dataPath: await emptyDirectory(), env: { TMPDIR } }).ready();
      const refused = start({ cwd: TMPDIR, env: { TMPDIR } });
      expect(await refused.exited).toMatchObject({ code: 69 });
      expect(refused.text).toMatch(/Set TMPDIR to .* not mounted noexec.* self-contained archive/);
    },
    180_000,
  );

  (canCreateRoot() ? it : it.skip)(
    'is installed as the guide says, on a machine without Node',
    async () => {
      await using root = await ThrowawayRoot.create(dirname(launcher));
      const lines = commandsIn(repositoryRoot, 'docs/install.md').filter((line) => line.includes('/usr/local/bin/'));
      const versions = ['robust-server version', 'meta-only version', 'broker-only version'];
      const output = await root.run([...lines, ...versions].join('\n').replaceAll('x64', process.arch));
      expect(output).toMatch(/^robust-server \d.*^meta-only \d.*^broker-only \d/ms);
    },
    180_000,
  );
});
