// The single executable, alone in its directory and without Node on the PATH.

import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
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
const nameOf = (pid: unknown) => readFileSync(`/proc/${pid}/comm`, 'utf8').trim();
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
    const { stdout, stderr } = await run(process.execPath, ['--input-type=module', '--eval', build], {
      cwd: repositoryRoot,
    });
    expect(stdout + stderr).not.toContain('warning:');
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
    for (const suggested of ['dashboard', 'subscribe', 'publish'])
      expect(second.transcript()).toContain(`'${launcher}' ${suggested}`);
    expect(nameOf(second.pid)).toBe('robust-server');
    expect(readFileSync(`/proc/${second.pid}/cmdline`, 'utf8').split('\0')).toContain('start');
    const { stderr: hint } = await command('bridges', 'list', '--data-path', join(cwd, 'data'));
    expect(hint).toContain('see `robust-server --manual bridges`');
    expect(await command('stop', '--data-path', join(cwd, 'data'))).toMatchObject({ code: 0 });
    expect(await second.exited).toMatchObject({ code: 0 });
    expect(await readdir(cwd)).toEqual(['data']);
    expect(await readdir(dirname(launcher))).toEqual([basename(launcher)]);
  }, 180_000);

  it('forms a cluster with links named meta-only and broker-only', async () => {
    const links = ['meta-only', 'robust-server', 'broker-only'] as const;
    await using cluster = await ServingTogether.prepare([1, 2, 3]);
    for (const name of links) await symlink(launcher, join(scratch, name));
    const set = { 'journal.replication_factor': '1' }; // only one of the two voters stores messages
    await Promise.all(
      links.map((app, index) => cluster.run(index + 1, set, { app, launcher: join(scratch, app), env, peers: [1, 2] })),
    );
    for (const [index, name] of links.entries())
      expect(cluster.serverOf(index + 1).transcript()).toMatch(new RegExp(`${name} \\S+ starts node`));
    expect(links.map((_, index) => nameOf(cluster.serverOf(index + 1).pid))).toEqual(links);
    const { stdout } = await runCommand(['service'], { launcher: join(scratch, 'meta-only'), env });
    expect(stdout).toContain(`ExecStart=${scratch}/meta-only start`);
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
    expect(await listeners()).toContain('"robust-listener"');
  }, 180_000);

  it('prints the help without arguments, and the manual on request', async () => {
    expect(await command()).toMatchObject({ code: 64, stdout: (await command('--help')).stdout, stderr: '' });
    expect((await command('--manual')).stdout).toMatch(/^# RobustMQ manual/);
    const page = readFileSync(join(repositoryRoot, 'docs/reference/memory.md'), 'utf8');
    for (const name of ['reference/memory', '../reference/memory.md#heap', 'memory'])
      expect((await command('--manual', name)).stdout).toBe(page);
    expect((await command('--help')).stdout).toContain('The manual: robust-server --manual [PAGE]');
    for (const name of ['robustmq-alerts.yml', 'robustmq-grafana.json'])
      expect((await command('--manual', name)).stdout).toBe(
        readFileSync(join(repositoryRoot, 'packaging/monitoring', name), 'utf8'),
      );
    expect(await command('--manual', 'nothing')).toMatchObject({ code: 64, stdout: '' });
  }, 60_000);

  it('has no message that names a file of the repository, or npx', () => {
    const file = readFileSync(launcher, 'latin1');
    // Every bundle starts with this import, and contains no NUL. The length of the next asset does.
    const bundles = (file.match(/import \{ createRequire as __createRequire \}[^\0]*/g) ?? []).join('\n');
    const text = bundles.replaceAll('\\\n', '');
    expect(text.match(/robust-server --manual [a-z]/g)?.length).toBeGreaterThan(40);
    expect(
      text.match(/(?<![\w/.-])((docs|examples|packaging)\/[\w-]|npx |npm (run (package|example)|start)).{0,40}/g),
    ).toBeNull();
  });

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
    'is installed, follows the tutorial and becomes a service as the guides say, on a machine without Node',
    async () => {
      await using root = await ThrowawayRoot.create(dirname(launcher));
      const guide = commandsIn(repositoryRoot, 'docs/install.md');
      const lines = guide.filter((line) => line.includes('/usr/local/bin/'));
      expect(commandsIn(repositoryRoot, 'README.md')).toContain(lines[0]);
      const versions = ['robust-server version', 'meta-only version', 'broker-only version'];
      const output = await root.run([...lines, ...versions].join('\n').replaceAll('x64', process.arch));
      expect(output).toMatch(/^robust-server \d.*^meta-only \d.*^broker-only \d/ms);

      const tutorial = commandsIn(repositoryRoot, 'docs/tutorial.md').map((line) => `cd /tmp && ${line}`);
      const [start = '', first, second, status, kill = '', subscribe = ''] = tutorial;
      const crashing = root.start(start);
      await crashing.until(/"msg":"ready"/);
      await root.run([first, second, status, kill.replace('PID', '$(pgrep -x robust-server)')].join('\n'));
      await crashing.ended;
      const restarted = root.start(start);
      await restarted.until(/"msg":"ready"/);
      expect(await root.run(subscribe)).toContain('orders/1 first order\norders/2 second order\n');
      await root.run('cd /tmp && robust-server stop');
      await restarted.ended;

      if (!existsSync('/usr/bin/systemctl')) return;
      const inGuide = (start: string) => guide.find((line) => line.startsWith(start)) ?? 'false';
      const systemctl = readFileSync(new URL('../src/systemctl.sh', import.meta.url), 'utf8');
      await root.run(`mv /usr/bin/systemctl /usr/bin/systemctl.real && cat >/usr/bin/systemctl <<'EOF'\n${systemctl}EOF
        chmod +x /usr/bin/systemctl && robust-server service && test ! -e /etc/robustmq
        ${inGuide('robust-server service')}\n${inGuide('systemctl enable')}
        for _ in $(seq 60); do ${inGuide('robust-server status')} && exit; sleep 1; done; exit 1`);
      await root.run(inGuide('systemctl reload'));
      expect(await root.run("stat -c '%U:%G %a' /etc/robustmq/*")).toBe('root:robustmq 640\n'.repeat(2));

      // A second run, from another place, changes only the unit.
      const moved = '/opt/100% é $HOME/server';
      const verified = await root.run(`echo '# edited' >>/etc/robustmq/robust-server.toml && cp -r /etc/robustmq /tmp
        mkdir '${dirname(moved)}' && ln /usr/local/bin/robust-server '${moved}' && '${moved}' service | sh >/dev/null
        diff -r /etc/robustmq /tmp/robustmq && cd /etc/systemd/system && grep -q ExecStart=.*/opt/100 robustmq.service
        systemd-analyze verify robustmq.service`);
      expect(verified).toBe('');
    },
    300_000,
  );
});
