// Tests the users, acl and bans commands against metadata behind gRPC, and a broker that applies the changes.

import { mkdtemp, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { META_SERVICES, type MetaService, startMeta } from '@robustmq/meta-raft';
import { ReasonCode } from '@robustmq/mqtt-broker';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { Health, type RpcServer, startRpcServer } from '@robustmq/node-runtime';
import { createUserBatch } from '../src/operations/users.js';
import { runCommand } from './command-runner.js';

const SECRET = 'correct horse battery staple';

let rpc: RpcServer;
let meta: MetaService;
let broker: TestBroker;
let flags: string[];

beforeAll(async () => {
  const bind = { host: '127.0.0.1', port: 0 };
  const health = new Health({ checks: [] });
  rpc = await startRpcServer({ bind, secret: SECRET, services: META_SERVICES }, { health, activity: () => undefined });
  const dataDirectory = join(await mkdtemp(join(tmpdir(), 'robustmq-roles-')), 'meta');
  meta = await startMeta({ nodeId: 1, clusterName: 'test', directory: dataDirectory, secret: SECRET }, { rpc });
  broker = await TestBroker.start({ meta: meta.client, auth: { anonymous: 'loopback' } });
  flags = ['--set', `grpc.bind=127.0.0.1:${rpc.address.port}`, '--set', `grpc.secret=${SECRET}`];
});

afterAll(async () => {
  await broker.close();
  await meta.close();
  await rpc.close();
});

/** The remarks that the commands printed in addition to their results. */
const remarks: string[] = [];
let exitCode: number | undefined;

/** Runs a command, and resolves with its output lines. */
async function type(line: readonly string[], input: string | Buffer = ''): Promise<readonly string[]> {
  const run = await runCommand([...line, ...flags], { input });
  remarks.push(...run.remarks);
  exitCode = run.exitCode;
  return run.lines;
}

/** Connects until the broker has applied the change and returns this reason code. */
async function connectUntil(
  reasonCode: number,
  fields: { clientId?: string; username?: string | undefined; password?: string | undefined },
): Promise<number> {
  for (let i = 0; ; i++) {
    const connack = await broker.open().connect({ clientId: `of-${fields.username}`, ...(fields as object) });
    if (connack.reasonCode === reasonCode || i === 200) return connack.reasonCode;
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('users', () => {
  it('are added with a password from stdin, listed and removed', async () => {
    expect(await type(['users', 'list'])).toEqual([]);
    expect(remarks.at(-1)).toMatch(/^no users/);
    expect(await type(['users', 'add', 'ann'], 'secret\n')).toEqual(['user ann saved on all nodes']);
    expect(remarks.at(-1)).toMatch(/^warning: this is the first user/);
    expect(await type(['users', 'list'])).toEqual([
      'USER  ROLE  SCRAM-SHA-256  CLAIMS',
      'ann   -     enabled        -',
    ]);
    const ann = { username: 'ann', password: 'secret' };
    expect(await connectUntil(ReasonCode.badUserNameOrPassword, { ...ann, password: 'x' })).toBe(0x86);
    expect(await connectUntil(0, ann)).toBe(0);
    expect(await type(['users', 'delete', 'ann'])).toEqual([
      'user ann removed; its connections are closed on all nodes',
    ]);
    expect(await type(['users', 'delete', 'ann'])).toEqual(['user "ann" not found']);
    expect(exitCode).toBe(1);
    expect(await type(['users', 'list'])).toEqual([]);
  });

  it('have SCRAM credentials, unless they are added without them', async () => {
    const stored = async () => String((await meta.client.get('mqtt/default/users/bob'))?.value);
    await type(['users', 'add', 'bob'], Buffer.from('\ufeffsecret\r\n')); // as written by Notepad
    expect(await stored()).toMatch(/^{"hash":"scrypt\$.*","scram":"SCRAM-SHA-256\$15000:/);
    await type(['users', 'add', 'bob', '--without-scram'], 'secret\n');
    expect(await stored()).toMatch(/^{"hash":"scrypt\$.*","scram":"none",/);
    expect(await type(['users', 'list'])).toEqual([
      'USER  ROLE  SCRAM-SHA-256  CLAIMS',
      'bob   -     disabled       -',
    ]);
    await type(['users', 'delete', 'bob']);
  });

  it('are not added without a password', async () => {
    await expect(type(['users', 'add', 'ann'])).rejects.toMatchObject({ code: 'USAGE' });
    for (const input of [Buffer.from('Grüße\n', 'latin1'), Buffer.from('secret\n', 'utf16le')])
      await expect(type(['users', 'add', 'ann'], input)).rejects.toMatchObject({
        code: 'USAGE',
        message: expect.stringMatching(/^standard input:1: .*: save it as UTF-8$/),
      });
    await expect(type(['users', 'add', 'ann'], '\n')).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });
});

describe('acls', () => {
  it('rules are set, listed in order and removed', async () => {
    expect(await type(['acls', 'add', '20-rest', 'deny all #'])).toEqual(['20-rest: 1 rule applied on all nodes']);
    expect(remarks.at(-1)).toMatch(/^warning: the first rule changes the default/);
    expect(await type(['acls', 'add', '10-open', 'allow all open/#', 'allow subscribe x/#'])).toEqual([
      '10-open: 2 rules applied on all nodes',
    ]);
    expect(await type(['acls', 'list'])).toEqual([
      'SET      RULE',
      '10-open  allow all open/#',
      '10-open  allow subscribe x/#',
      '20-rest  deny all #',
    ]);
    expect(await type(['acls', 'delete', '10-open'])).toEqual(['rule set 10-open removed']);
    expect(await type(['acls', 'delete', '10-open'])).toEqual(['rule set "10-open" not found']);
    expect(exitCode).toBe(1);
    await expect(type(['acls', 'add', '30', 'allow everything'])).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
    expect(await type(['acls', 'delete', '20-rest'])).toEqual(['rule set 20-rest removed']);
    expect([exitCode, remarks.at(-1)]).toEqual([0, expect.stringMatching(/^warning: no rule is left/)]);
  });
});

describe('bans', () => {
  it('are added, listed and removed, and the broker applies the changes', async () => {
    expect(await type(['bans', 'add', 'client', 'bad', '--reason', 'spam'])).toEqual([
      'client bad is banned permanently, on all nodes; matching clients are disconnected',
    ]);
    expect(await connectUntil(ReasonCode.banned, { clientId: 'bad' })).toBe(ReasonCode.banned);
    const [line] = await type(['bans', 'add', 'address', '10.0.0.0/8', '--for', '12h']);
    expect(line).toMatch(/^address 10\.0\.0\.0\/8 is banned until 20\d\d-.*Z, on all nodes/);
    expect(await type(['bans', 'list'])).toEqual([
      'KIND     VALUE       EXPIRES               REASON',
      expect.stringMatching(/^address {2}10\.0\.0\.0\/8 {2}20\d\d-\S+Z {2}banned by an operator$/),
      'client   bad         never                 spam',
    ]);
    expect(await type(['bans', 'delete', 'client', 'bad'])).toEqual(['client bad may connect again']);
    expect(await type(['bans', 'delete', 'client', 'bad'])).toEqual(['client bad is not banned']);
    expect(exitCode).toBe(1);
    expect(await type(['bans', 'delete', 'address', '10.0.0.0/8'])).toEqual(['address 10.0.0.0/8 may connect again']);
    expect(await connectUntil(0, { clientId: 'bad' })).toBe(0);
  });

  it('without a target, or with an invalid time, are rejected', async () => {
    await expect(type(['bans', 'add', 'device', 'x'])).rejects.toThrow(/kind/);
    await expect(type(['bans', 'add', 'client'])).rejects.toThrow(/^<value> is missing/);
    await expect(type(['bans', 'add', 'address', 'example.org'])).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
    for (const duration of ['0s', '10', 'soon', '6M']) {
      await expect(type(['bans', 'add', 'client', 'x', '--for', duration])).rejects.toMatchObject({ code: 'USAGE' });
    }
    expect(await type(['bans', 'list'])).toEqual([]);
  });
});

describe('generated passwords', () => {
  const rowsOf = async (file: string) =>
    (await readFile(file, 'utf8'))
      .split('\n')
      .slice(1, -1)
      .map((line) => ({ username: line.split(',')[0], password: line.split(',')[1] }));

  async function prepare(names: readonly string[]) {
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-provision-'));
    const [list, output] = [join(directory, 'list'), join(directory, 'out.csv')];
    await writeFile(list, `\ufeff${names.join('\r\n')}`, 'utf16le');
    return {
      directory,
      output,
      run: (...more: string[]) => type(['users', 'provision', list, '--output', output, ...more]),
    };
  }

  it('are not needed for a list that has passwords', async () => {
    const { directory, run } = await prepare(['username,password', 'meter-1,factory-1', 'meter-2,factory-2']);
    await expect(run('--password-column', 'password')).rejects.toThrow('use either');
    await type(['users', 'provision', join(directory, 'list'), '--password-column', 'password']);
    expect(await connectUntil(0, { username: 'meter-2', password: 'factory-2' })).toBe(0);
  });

  it('are printed once, and a list replaces them only on request', async () => {
    const [password] = await type(['users', 'add', 'fan-1', '--generate', '--role', 'operate']);
    const fan = { username: 'fan-1', password };
    const first = await prepare(['fan-2', 'fan-1']);
    await expect(first.run()).rejects.toThrow('list:2: the user fan-1 exists');
    expect(await first.run('--existing', 'replace', '--dry-run')).toContainEqual(
      expect.stringContaining('1 existing user would'),
    );
    await first.run('--existing', 'skip');
    expect(await rowsOf(first.output)).toMatchObject([{ username: 'fan-2' }]);
    expect((await stat(first.output)).mode & 0o777).toBe(0o600);
    await expect(first.run('--existing', 'replace')).rejects.toThrow('choose another --output');
    expect(await connectUntil(0, fan)).toBe(0);
    await (await prepare(['fan-1'])).run('--existing', 'replace');
    expect(await connectUntil(0x86, fan)).toBe(0x86);
    expect(await type(['users', 'list'])).toContainEqual(expect.stringMatching(/^fan-1 +operate /));
  });

  const names = Array.from({ length: 1002 }, (_, i) => `pump-${i}`);

  it('are not created if a line after the first batch is bad', async () => {
    const { directory, run } = await prepare([...names, 'a,b']);
    await expect(run()).rejects.toThrow('list:1003:');
    expect(await readdir(directory)).toEqual(['list']);
    expect((await type(['users', 'list'])).join()).not.toContain('pump-');
  });

  it('are complete after a lost response and a second run', async () => {
    const { output, run } = await prepare(names);
    const save = createUserBatch.run;
    const lost: typeof save = (...given) => save(...given).then(() => Promise.reject(new Error('response lost')));
    jest.spyOn(createUserBatch, 'run').mockImplementationOnce(save).mockImplementationOnce(lost);
    await expect(run()).rejects.toThrow('response lost');
    await type(['users', 'provision', `${output}.remaining`, '--existing', 'replace', '--output', `${output}.2`]);
    const rows = [...(await rowsOf(output)), ...(await rowsOf(`${output}.2`))];
    expect(rows.map(({ username }) => username)).toEqual(names);
    expect(new Set(rows.map(({ password }) => password)).size).toBe(names.length);
    for (const row of rows.slice(-4)) expect(await connectUntil(0, row)).toBe(0);
    await expect((await prepare(names)).run()).rejects.toThrow('1,002 in all');
  });
});
