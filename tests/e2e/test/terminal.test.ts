// The built server on a real terminal: the startup banner and its commands, the text output of `status`, and password
// confirmation.

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { freePort, NODE_24, runCommand, ServerProcess } from '../src/server-process.js';
import { Terminal } from '../src/terminal.js';

const SERVER = 'apps/robust-server/dist/bin/robust-server';
const ANY_PORTS = ['grpc', 'http', 'mqtt.listeners.tcp', 'mqtt.listeners.ws'].map(
  (key) => `--set ${key}.bind=127.0.0.1:0`,
);

const cleanups: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function directory(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'robustmq-terminal-'));
  cleanups.push(() => rm(path, { recursive: true, force: true }));
  return path;
}

function open(command: string): Terminal {
  const terminal = new Terminal(command);
  cleanups.push(async () => {
    terminal.type('\x03');
    await terminal.ended();
  });
  return terminal;
}

describe('a server on a terminal', () => {
  it('shows a short banner, with a command to add a user that works as printed', async () => {
    const dataPath = await directory();
    const server = open(`${SERVER} start --data-path ${dataPath} ${ANY_PORTS.join(' ')}`);
    await server.shows('it works');
    const lines = server.lines.filter((line, at) => at < server.lines.length - 1 || line !== '');
    expect(lines).toEqual([
      expect.stringMatching(/^robust-server \S+ is ready \(\d+\.\d s\)$/),
      '',
      '  Roles       meta, journal, broker',
      expect.stringMatching(/^ {2}MQTT {8}mqtt:\/\/127\.0\.0\.1:\d+ {2}ws:\/\/127\.0\.0\.1:\d+\/mqtt$/),
      expect.stringMatching(/^ {2}Dashboard {3}http:\/\/127\.0\.0\.1:\d+\/#in=\w{4}-\w{4}$/),
      `  Messages    on disk in ${dataPath}, flushed before the acknowledgement`,
      '  Clients     anonymous from this machine; remote clients need a user',
      expect.stringMatching(/^ {2}Add a user {2}\S+robust-server users add NAME --data-path /),
      expect.stringMatching(/^ {2}Try {9}\S+robust-server subscribe 'hello\/#' --data-path /),
      expect.stringMatching(/^ {14}\S+robust-server publish hello\/world 'it works' --data-path /),
    ]);

    const [, command = ''] = /Add a user {2}(.*)/.exec(lines[7] ?? '') ?? [];
    const adding = open(command.replace('NAME', 'ann'));
    await adding.shows('password: ');
    adding.type('secret\r');
    await adding.shows('repeat password: ');
    adding.type('secret\r');
    expect(await adding.ended()).toBe(0);
    expect(adding.lines.join('\n')).not.toContain('secret');
    const users = await runCommand(['users', 'list', '--data-path', dataPath]);
    expect(users.stdout).toMatch(/^USER .*\nann .*\n$/);

    const status = open(`${SERVER} status --data-path ${dataPath}`);
    expect(await status.ended()).toBe(0);
    expect(status.lines[0]).toBe('ready');
    expect(status.lines.filter((line) => line !== '')).toHaveLength(8);

    server.type('\x03');
    expect(await server.ended()).toBe(0);
    expect(server.lines.filter((line) => line.includes('closed'))).toEqual([]);
  }, 60_000);

  it('shows its startup steps with log.level = debug', async () => {
    const server = open(
      `${SERVER} start --data-path ${await directory()} ${ANY_PORTS.join(' ')} --set log.level=debug`,
    );
    await server.shows('it works');
    expect(server.lines.filter((line) => /startup step \(\w+\) done/.test(line)).length).toBeGreaterThan(5);
  }, 60_000);
});

describe('a password', () => {
  it('is rejected if the confirmation differs', async () => {
    const dataPath = await directory();
    const server = new ServerProcess({ dataPath });
    cleanups.push(() => server.end('SIGKILL'));
    await server.ready();
    const adding = open(`${SERVER} users add ann --data-path ${dataPath}`);
    await adding.shows('password: ');
    adding.type('secret\r');
    await adding.shows('repeat password: ');
    adding.type('sceret\r');
    expect(await adding.ended()).toBe(64);
    expect(adding.lines.join('\n')).toContain('the passwords do not match');
  }, 30_000);
});

describe('clients', () => {
  it('are listed by the server they are connected to, and disconnected by their id', async () => {
    const dataPath = await directory();
    const server = new ServerProcess({ dataPath });
    cleanups.push(() => server.end('SIGKILL'));
    const { mqtt: address } = await server.ready();
    const run = (...args: string[]) => runCommand(['clients', ...args, '--data-path', dataPath]);
    expect(await run('list')).toEqual({ code: 0, stdout: '', stderr: 'no client is connected\n' });
    const options = { reconnectPeriod: 0, protocolVersion: 5 } as const;
    const press = await mqtt.connectAsync(`mqtt://${address}`, { ...options, clientId: 'press-4' });
    const pump = await mqtt.connectAsync(`mqtt://${address}`, { ...options, clientId: 'pump-7' });
    expect((await run('list')).stdout.trim().split('\n').sort()).toEqual([
      expect.stringMatching(/^CLIENT /),
      expect.stringMatching(/^press-4 +- +127\.0\.0\.1:\d+ +5\.0 /),
      expect.stringMatching(/^pump-7 /),
    ]);
    const gone = new Promise((resolve) => press.once('close', () => resolve('closed')));
    expect((await run('kick', 'press-4')).stdout).toMatch(/^press-4 from 127\.0\.0\.1:\d+ is disconnected\n$/);
    expect(await gone).toBe('closed');
    expect((await run('list', '--matching', 'p')).stdout).toMatch(/^CLIENT .*\npump-7 .*\n$/);
    expect(pump.connected).toBe(true);
    await pump.endAsync();
  }, 60_000);
});

describe('a cluster', () => {
  it('reports the nodes that startup waits for, and the active broker on a standby node', async () => {
    const ports = [await freePort(), await freePort()];
    const peers = Object.fromEntries(ports.map((port, at) => [`meta.peers.${at + 1}`, `127.0.0.1:${port}`]));
    const node = async (id: number) => {
      const dataPath = await directory();
      const grpc = `127.0.0.1:${ports[id - 1]}`;
      const set = { ...peers, node_id: String(id), 'grpc.bind': grpc, 'mqtt.cluster.brokers': 'one' };
      const server = new ServerProcess({ dataPath, set });
      cleanups.push(() => server.end('SIGKILL'));
      const status = async () => {
        const { code, stdout } = await runCommand(['status', '--no-json', '--data-path', dataPath]);
        return { code, first: stdout.split('\n')[0] };
      };
      return { server, status };
    };
    const one = await node(1);
    await one.server.waitFor(({ msg }) => msg.startsWith('waiting for node 2'));
    expect(await one.status()).toEqual({
      code: 69,
      first: `starting meta; waiting for node 2 (127.0.0.1:${ports[1]}): no response`,
    });

    const two = await node(2);
    const ready = await Promise.race([one.server.ready().then(() => 1), two.server.ready().then(() => 2)]);
    const [standsBy, active] = ready === 1 ? [two, one] : [one, two];
    await standsBy.server.waitFor(({ msg }) => msg.includes('is on standby'));
    const { mqtt: address } = await active.server.ready();
    let status = await standsBy.status();
    while (!status.first?.includes('(')) status = await standsBy.status(); // it polls for the address once a second
    expect(status).toEqual({ code: 0, first: `standby; node ${ready} is the active broker (${address})` });
    expect(await standsBy.server.end()).toBe(0);
    const client = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
    await client.endAsync();
  }, 90_000);
});

describe('commands on Node 24', () => {
  const onNode24 = existsSync(NODE_24) ? it : it.skip;

  onNode24(
    'keep their compile cache in the home directory, and clear it at 64 MiB',
    async () => {
      const home = await directory();
      const compiled = join(home, '.cache/robustmq/compiled');
      const version = () => runCommand(['--version'], { env: { HOME: home, ROBUSTMQ_NODE: NODE_24 } });
      const kept = async () => (await readdir(compiled, { recursive: true })).filter((path) => path.includes('/'));

      await version();
      const own = await kept();
      expect(own).toHaveLength(1);
      // A storage client such as `pg` adds a small file for each of its modules.
      for (let copy = 1; copy < 100; copy++) await writeFile(join(compiled, `${own[0]}-${copy}`), '');
      await version();
      expect(await kept()).toHaveLength(100);

      const fill = () => writeFile(join(compiled, `${own[0]}-large`), randomBytes(64 * 2 ** 20));
      await fill();
      expect(await version()).toEqual({ code: 0, stdout: expect.stringMatching(/^\d/), stderr: '' });
      expect(await kept()).toEqual(own);

      // `rm` fails if another process adds a file at the same time.
      await fill();
      await writeFile(join(home, 'rm'), '#!/bin/sh\necho "Directory not empty" >&2\nexit 1\n', { mode: 0o755 });
      const env = { HOME: home, ROBUSTMQ_NODE: NODE_24, PATH: `${home}:${process.env['PATH']}` };
      expect(await runCommand(['--version'], { env })).toMatchObject({ code: 0, stderr: '' });
    },
    60_000,
  );
});
