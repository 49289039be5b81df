// `config check` names the changed defaults that affect an installation of 0.14.0, and their steps keep it working.

import { spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { launcherOf } from '../src/earlier-server.js';
import { eventually } from '../src/eventually.js';
import { freePort, runCommand, SECRET, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const launcher = launcherOf('b8b43a8c') ?? '';
const TIMEOUT_MS = 240_000;
const KEPT = { 'mqtt.auth.anonymous': 'loopback', 'mqtt.auth.session_takeover': 'any' };

const flagsOf = (set: Record<string, string>) => Object.entries(set).flatMap((one) => ['--set', one.join('=')]);

async function check(dataPath: string, set: Record<string, string> = {}) {
  const { code, stdout, stderr } = await runCommand(['config', 'check', '--data-path', dataPath, ...flagsOf(set)]);
  return { code, text: stdout + stderr };
}

afterEach(cleanUp);

(launcher ? describe : describe.skip)('An installation of 0.14.0', () => {
  it(
    'with a user and local anonymous clients fails the check until it has the step, and then loses nothing',
    async () => {
      await using files = await ServingTogether.prepare([1]);
      const dataPath = files.pathOf(1);
      const address = `127.0.0.1:${await freePort()}`;
      const set = { 'mqtt.listeners.tcp.bind': address };
      const old = new ServerProcess({ launcher, dataPath, set });
      await old.ready();
      expect((await check(dataPath)).text).not.toMatch(/anonymous|session_takeover/);
      await runCommand(['users', 'add', 'ann', '--role', 'view', '--data-path', dataPath], { input: 'secret' });
      const ann = await connect(`mqtt://${address}`, { clientId: 'laptop', username: 'ann', password: 'secret' });
      expect(await check(dataPath)).toMatchObject({
        code: 78,
        text: expect.stringMatching(/refuse the clients "laptop"/),
      });
      await ann.endAsync();
      await using load = await CheckedLoad.start([address], 1, LIGHT);
      await load.allGoOn();
      expect(await check(dataPath)).toMatchObject({
        code: 78,
        text: expect.stringMatching(
          /http\.open.*session_takeover = "any".*refuse the anonymous.*anonymous = "loopback"/s,
        ),
      });
      const kept = await check(dataPath, KEPT);
      expect(kept).toMatchObject({ code: 0, text: expect.not.stringMatching(/changed default.*mqtt\.auth/) });
      expect(kept.text).toMatch(/warning: mqtt\.auth\.anonymous = "loopback" admits/);
      await old.end();
      expect(await check(dataPath)).toMatchObject({ code: 0, text: expect.stringMatching(/anonymous = "loopback"/) });
      const upgraded = new ServerProcess({ dataPath, set: { ...set, ...KEPT } });
      await upgraded.ready();
      await load.allGoOn();
      expect((await load.end()).faults).toEqual([]);
      expect((await check(dataPath)).text).not.toMatch(/changed default/);
      await upgraded.end();
    },
    TIMEOUT_MS,
  );

  it(
    'that does not answer fails the check',
    async () => {
      await using files = await ServingTogether.prepare([1]);
      const old = new ServerProcess({ launcher, dataPath: files.pathOf(1) });
      await old.ready();
      cleanups.push(async () => process.kill(old.pid, 'SIGKILL'));
      process.kill(old.pid, 'SIGSTOP');
      expect(await check(files.pathOf(1))).toMatchObject({
        code: 78,
        text: expect.stringContaining('the running server does not answer'),
      });
    },
    TIMEOUT_MS,
  );

  it(
    'with the state of a bridge names its rule, although other rules mention $SYS',
    async () => {
      await using files = await ServingTogether.prepare([1]);
      const dataPath = files.pathOf(1);
      const address = `127.0.0.1:${await freePort()}`;
      const others = ['allow all user=admin $SYS/#', 'allow subscribe $SYS/broker/connection/+/state'];
      const withRules = (...rules: string[]) => ({ 'mqtt.acl.rules': JSON.stringify([...others, ...rules]) });
      const old = new ServerProcess({
        launcher,
        dataPath,
        set: { 'mqtt.listeners.tcp.bind': address, ...withRules() },
      });
      await old.ready();
      const bridge = await connect(`mqtt://${address}`, { clientId: 'shed' });
      await bridge.publishAsync('$SYS/broker/connection/shed/state', '1', { qos: 1, retain: true });
      const rule = `allow publish $SYS/broker/connection/\${clientid}/state`;
      expect((await check(dataPath, withRules())).text).toContain(rule);
      expect(await check(dataPath, withRules(rule))).toMatchObject({
        code: 0,
        text: expect.not.stringContaining(rule),
      });
      await old.end();
    },
    TIMEOUT_MS,
  );

  (spawnSync('kcat', ['-V']).error ? it.skip : it)(
    'with a local Kafka consumer names it before the first user, and then fails the check',
    async () => {
      await using files = await ServingTogether.prepare([1]);
      const dataPath = files.pathOf(1);
      const address = `127.0.0.1:${await freePort()}`;
      const set = { 'kafka.bind': address, 'streams.orders.filter': 'orders/#' };
      const addUser = ['users', 'add', 'ann', '--generate', '--data-path', dataPath];
      const current = new ServerProcess({ dataPath: join(files.directory, 'current'), set });
      await current.ready();
      const consume = () => {
        const consumer = spawn('kcat', ['-b', address, '-G', 'billing', '-X', 'client.id=ledger', 'orders'], {
          stdio: 'ignore',
        });
        cleanups.push(async () => void consumer.kill('SIGKILL'));
      };
      consume();
      await eventually(async () => {
        const { stdout, stderr } = await runCommand([
          ...addUser.with(-1, join(files.directory, 'current')),
          '--dry-run',
        ]);
        expect(stdout + stderr).toMatch(/disconnected: .{0,2}ledger/);
      });
      await current.end();
      const old = new ServerProcess({ launcher, dataPath, set });
      await old.ready();
      await runCommand(addUser);
      consume();
      await eventually(async () =>
        expect(await check(dataPath, set)).toMatchObject({
          code: 78,
          text: expect.stringMatching(/Kafka consumers "ledger".*anonymous = "loopback"/),
        }),
      );
      expect((await check(dataPath, { ...set, ...KEPT })).code).toBe(0);
      await old.end();
    },
    TIMEOUT_MS,
  );

  it(
    'with a stored configuration is told to put the step there',
    async () => {
      await using cluster = await ServingTogether.prepare([1]);
      const env = { ROBUSTMQ_GRPC__SECRET: SECRET };
      const set = { join: cluster.grpcOf(1) };
      const flags = flagsOf({ ...cluster.settingsOf(1, 'join'), ...set });
      const run = (...args: string[]) => runCommand([...args, '--data-path', cluster.pathOf(1), ...flags], { env });
      const apply = async (text: string) => {
        writeFileSync(join(cluster.directory, 'cluster.toml'), `mqtt.limits.max_inflight = 1024\n${text}`);
        expect(await run('config', 'apply', join(cluster.directory, 'cluster.toml'), '--yes')).toMatchObject({
          code: 0,
        });
      };
      await cluster.run(1, set, { launcher, env, peers: 'join', args: ['--bootstrap'] });
      await apply('');
      await run('users', 'add', 'ann', '--generate');
      await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
      await load.allGoOn();
      expect((await run('config', 'check')).stderr).toMatch(/anonymous clients.*add to the stored configuration/);
      await apply('mqtt.auth.anonymous = "loopback"\n');
      expect(await run('config', 'check')).toMatchObject({ code: 0, stderr: '' });
      await cluster.end(1, 'SIGTERM');
      await cluster.run(1, set, { env, peers: 'join' });
      await load.allGoOn();
      expect((await load.end()).faults).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'with plaintext peers fails the check, which names the release to upgrade to first',
    async () => {
      await using cluster = await ServingTogether.prepare(NODES);
      await Promise.all(NODES.map((node) => cluster.run(node, KEPT, { launcher })));
      expect(await check(cluster.pathOf(1), { ...cluster.settingsOf(1), ...KEPT })).toMatchObject({
        code: 78,
        text: expect.stringMatching(/runs release 0\.14\.0.* Upgrade all nodes to 0\.15\.0 first/),
      });
    },
    TIMEOUT_MS,
  );
});
