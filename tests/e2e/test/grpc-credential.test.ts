// The gRPC port of built servers: its generated secret, how commands find it, and TLS between the nodes.

import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http2';
import { createServer as createTcpServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { connectMeta } from '@robustmq/meta-raft/client';
import { cleanUp, cleanups } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE } from '../src/earlier-server.js';
import {
  freePort,
  generatedSecretOf,
  PLAINTEXT,
  runCommand,
  type ServerOptions,
  ServerProcess,
} from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const TIMEOUT_MS = 180_000;
const launcher = launcherOf(PREVIOUS_RELEASE);
/** An account without a home or a secret. */
const BARE = { HOME: '/nonexistent', ROBUSTMQ_GRPC__SECRET: undefined };
let directory = '';

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-credential-'));
});

afterEach(async () => {
  await cleanUp();
  await rm(directory, { recursive: true, force: true });
});

const freeAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

function start(name: string, options: ServerOptions = {}): ServerProcess {
  const server = new ServerProcess({ dataPath: join(directory, name), env: BARE, ...options });
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

const commandAt = (grpc: string | undefined, ...args: string[]) =>
  runCommand([...args, '--set', `grpc.bind=${grpc}`], { cwd: directory, env: BARE });

async function expectRefusal(grpc = ''): Promise<void> {
  const meta = connectMeta({ endpoints: [grpc] });
  cleanups.push(() => meta.close());
  await expect(meta.get('nodes/1')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
}

/** Listens at the address, claims to have the data directory, and collects the credentials that it is sent. */
async function impostorAt(address: string, dataPath: string): Promise<string[]> {
  const received: string[] = [];
  const server = createServer().on('sessionError', () => {});
  server.on('stream', (stream, { authorization }) => {
    if (authorization !== undefined) received.push(authorization);
    const claim = { 'robustmq-data-path-bin': Buffer.from(dataPath).toString('base64') };
    stream.on('error', () => {});
    stream.respond({ 'content-type': 'application/grpc', 'grpc-status': 16, ...claim }, { endStream: true });
  });
  await once(server.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening');
  cleanups.push(async () => void server.close());
  return received;
}

it(
  'each single server generates a secret, which commands find from another directory, and which is not logged or backed up',
  async () => {
    const servers = [start('data'), start('meta', { app: 'meta-only' })] as const;
    const [whole, metaOnly] = await Promise.all(servers.map((server) => server.ready()));
    for (const { grpc } of [whole ?? {}, metaOnly ?? {}] as { grpc?: string }[]) {
      await expectRefusal(grpc);
      expect(await commandAt(grpc, 'nodes', 'list')).toMatchObject({
        code: 0,
        stdout: expect.stringContaining(`${grpc}`),
      });
    }
    for (const command of [['publish', 'a', 'b'], ['reload'], ['backups', 'add', '--to', 'backups']])
      expect(await commandAt(whole?.grpc, ...command)).toMatchObject({ code: 0 });

    const secret = generatedSecretOf(join(directory, 'data'));
    expect((await stat(join(directory, 'data/grpc-secret.json'))).mode & 0o077).toBe(0);
    expect(servers[0].transcript()).not.toContain(secret);
    expect(servers[0].lines).toContainEqual(expect.objectContaining({ applied: [], pending: [] }));
    for (const file of await readdir(join(directory, 'backups'), { recursive: true, withFileTypes: true }))
      if (file.isFile()) expect(await readFile(join(file.parentPath, file.name), 'latin1')).not.toContain(secret);
  },
  TIMEOUT_MS,
);

it.each(['users list', 'backups add --to backups'])(
  '`%s` waits for a server that starts after it',
  async (command) => {
    const earlier = start('data');
    await earlier.ready(); // a backup needs the shards, which the first start creates after it has opened the port
    await earlier.end();
    const port = await freePort();
    const closed = createTcpServer((socket) => socket.resetAndDestroy());
    await once(closed.listen(port, '127.0.0.1'), 'listening');
    const result = commandAt(`127.0.0.1:${port}`, ...command.split(' '));
    await once(closed, 'connection'); // the command asks where the secret is, and gets no response
    await once(closed.close(), 'close');
    await start('data', { set: { 'grpc.bind': `127.0.0.1:${port}` } }).ready();
    expect(await result).toMatchObject({ code: 0 });
  },
  TIMEOUT_MS,
);

it(
  'a generated secret goes to no other address, not even to the one that its server had before',
  async () => {
    const [dataPath, former] = [join(directory, 'data'), await freeAddress()];
    const first = start('data', { set: { 'grpc.bind': former } });
    await first.ready();
    const stale = generatedSecretOf(dataPath);
    await first.end('SIGKILL');
    const received = await impostorAt(former, dataPath);
    expect(await commandAt(former, 'users', 'list')).toMatchObject({ code: 78 });

    const { grpc } = await start('data').ready();
    expect(generatedSecretOf(dataPath)).not.toBe(stale);
    expect(await commandAt(former, 'users', 'list')).toMatchObject({ code: 78 });
    for (const command of ['users list', 'members list', 'backups add --to backups'])
      expect(await commandAt(grpc, ...command.split(' '))).toMatchObject({ code: 0 });

    // A directory of the impostor's own, with a link to the secret.
    const [forged, address] = [join(directory, 'forged'), await freeAddress()];
    await start('forged').ready();
    const record = JSON.parse(await readFile(join(forged, 'server.json'), 'utf8'));
    await writeFile(join(forged, 'server.json'), JSON.stringify({ ...record, addresses: { grpc: address } }));
    await rm(join(forged, 'grpc-secret.json'));
    await symlink(join(dataPath, 'grpc-secret.json'), join(forged, 'grpc-secret.json'));
    const alsoReceived = await impostorAt(address, forged);
    expect(await commandAt(address, 'users', 'list')).toMatchObject({ code: 78 });
    expect([...received, ...alsoReceived]).toEqual([]);
  },
  TIMEOUT_MS,
);

it(
  '--local nodes that start at once agree on a secret, which commands find by directory or by port',
  async () => {
    await using cluster = await ServingTogether.prepare([1, 2, 3], directory);
    const launch = (node: number) => cluster.run(node, {}, { args: ['--local', `${node}/3`], env: BARE });
    await Promise.all([1, 2, 3].map(launch));
    await cluster.end(1, 'SIGKILL');
    await launch(1);
    const added = await runCommand(['users', 'add', 'ann', '--generate', '--data-path', cluster.pathOf(1)], {
      env: BARE,
    });
    expect(added).toMatchObject({ code: 0 });
    expect((await commandAt(cluster.grpcOf(2), 'users', 'list')).stdout).toContain('ann');
    expect(cluster.serverOf(2).transcript()).not.toContain(generatedSecretOf(cluster.pathOf(2)));
  },
  TIMEOUT_MS,
);

it.each(['robust-server', 'meta-only', 'broker-only'] as const)(
  '%s does not start with peers but no secret, and says how to upgrade',
  async (app) => {
    const set = { 'meta.peers.1': await freeAddress(), 'meta.peers.2': await freeAddress() };
    const server = start('data', { app, set });
    expect(await server.exited).toMatchObject({ code: 78 });
    expect(server.transcript()).toMatch(/grpc\.secret is required.*stop all of its nodes/);
  },
  TIMEOUT_MS,
);

it(
  'nodes with explicit ids use TLS, and those that meet the other mode name the step',
  async () => {
    await using cluster = await ServingTogether.prepare([1, 2], directory);
    const [encrypting, plain] = [cluster.launch(1), cluster.launch(2, PLAINTEXT)];
    await encrypting.waitFor(({ msg }) => /TLS is on here.*first set grpc\.tls\.from_secret = false/.test(msg));
    await plain.waitFor(({ msg }) => /TLS is off here.*grpc\.tls\.from_secret = false/.test(msg));
  },
  TIMEOUT_MS,
);

(launcher ? it : it.skip)(
  'commands reach a server of the previous release',
  async () => {
    const { grpc } = await start('earlier', { launcher: launcher ?? '' }).ready();
    expect(await commandAt(grpc, 'users', 'list')).toMatchObject({ code: 0 });
  },
  TIMEOUT_MS,
);
