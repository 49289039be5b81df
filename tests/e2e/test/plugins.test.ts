// Plug-ins in the built servers, with the examples of docs/plugins.md.

import { execFile } from 'node:child_process';
import { randomBytes, scryptSync } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, it } from '@jest/globals';
import { build } from 'esbuild';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { skipAloud } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect, received } from '../src/clients.js';
import { blocksIn } from '../src/manual.js';
import {
  freePort,
  NODE_24,
  repositoryRoot,
  runCommand,
  type ServerOptions,
  ServerProcess,
} from '../src/server-process.js';

afterEach(cleanUp);

const ONCE = { reconnectPeriod: 0, protocolVersion: 5 } as const;
const example = (start: string): string =>
  blocksIn(repositoryRoot, 'docs/plugins.md').find(({ text }) => text.startsWith(start))?.text ?? '';

/** Writes the files into a new directory, and returns the path of `server.toml` in it. */
async function write(files: Readonly<Record<string, string>>): Promise<string> {
  const directory = await realpath(await mkdtemp(join(tmpdir(), 'robustmq-plugins-')));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), text);
  }
  return join(directory, 'server.toml');
}

const listing = (...plugins: string[]) => ({ 'server.toml': `mqtt.plugins = ${JSON.stringify(plugins)}\n` });

function start(config: string | undefined, options: ServerOptions = {}): ServerProcess {
  const server = new ServerProcess({ args: config === undefined ? [] : ['--config', config], ...options });
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

if (!hasPostgres) skipAloud('the examples of docs/plugins.md', 'PostgreSQL is not installed');
(hasPostgres ? it : it.skip)(
  'the three examples of the manual work together, with listener processes',
  async () => {
    const database = await PostgresServer.start();
    cleanups.push(() => database.stop());
    const salt = randomBytes(16);
    const [saltHex, hashHex] = [salt, scryptSync('secret', salt, 32)].map((bytes) => bytes.toString('hex'));
    await database.ask('CREATE TABLE users (name text, salt bytea, hash bytea)');
    await database.ask(`INSERT INTO users VALUES ('ann', '\\x${saltHex}', '\\x${hashHex}')`);
    const config = await write({
      'server.toml': example('[mqtt]'),
      'auth.mjs': example('// auth.mjs'),
      'json.mjs': example('// json.mjs'),
    });
    await symlink(join(repositoryRoot, 'tests/e2e/node_modules'), join(dirname(config), 'node_modules'));
    const hasProcesses = existsSync(NODE_24);
    const server = start(config, {
      set: { 'mqtt.auth.anonymous': 'nowhere', 'mqtt.processes': hasProcesses ? '3' : '1' },
      env: { USERS_DATABASE: database.url, ...(hasProcesses && { ROBUSTMQ_NODE: NODE_24 }) },
    });
    const url = `mqtt://${(await server.ready()).mqtt}`;
    for (const credentials of [{ username: 'ann', password: 'wrong' }, { username: 'bob', password: 'secret' }, {}])
      await expect(connect(url, { ...ONCE, ...credentials })).rejects.toThrow(/Not authorized/);

    const client = await connect(url, { ...ONCE, username: 'ann', password: 'secret' });
    const inbox = received(client);
    await client.subscribeAsync('sensors/#');
    await expect(client.publishAsync('sensors/1', '{oops', { qos: 1 })).rejects.toThrow(/Not authorized/);
    await client.publishAsync('sensors/1', '{"t":21}', { qos: 1 });
    expect(await inbox.until((all) => all.length > 0)).toEqual(['{"t":21}']);

    await client.subscribeAsync('$SYS/node-1/messages/publish/sent');
    await inbox.until((all) => all.includes('1'));
    expect(await server.end()).toBe(0);
  },
  120_000,
);

it('a faulty plug-in fails the start and config check, with its file and line', async () => {
  const config = await write({
    ...listing(),
    'syntax.mjs': 'export default function () {\n  const = 1;\n}\n',
    'imports.mjs': "import './syntax.mjs';\n",
    'syntax.cjs': '\n\nmodule.exports = (;\n',
    // The child process that locates a syntax error must ignore these signals, as the server does.
    'signalled.mjs': `if (process.argv[1].endsWith('signalled.mjs'))
        for (const signal of ['SIGUSR1', 'SIGUSR2']) process.kill(process.pid, process.listenerCount(signal) ? signal : 'SIGKILL');
      await import('./syntax.mjs');`,
    'top.mjs': "\nJSON.parse('{');\n",
    'rejects.mjs': "export default async function () {\n  await 1;\n  throw new Error('no database');\n}\n",
    'named.mjs': 'export function plugin() {}\n',
  });
  const faults = {
    './gone.mjs': /server\.toml:1: mqtt\.plugins: \.\/gone\.mjs is missing: there is no file \/.*\/gone\.mjs/,
    'aedes-gone': /aedes-gone is missing: .* Run npm install/,
    './syntax.mjs': /cannot be loaded: \/.*\/syntax\.mjs:2: Unexpected token/,
    './imports.mjs': /cannot be loaded: \/.*\/syntax\.mjs:2: /,
    './signalled.mjs': /cannot be loaded: \/.*\/syntax\.mjs:2: /,
    './syntax.cjs': /cannot be loaded: \/.*\/syntax\.cjs:3: /,
    './top.mjs': /cannot be loaded: \/.*\/top\.mjs:2: /,
    './named.mjs': /has no function as its default export/,
    './rejects.mjs': /failed: \/.*\/rejects\.mjs:3: no database/,
  };
  for (const [name, message] of Object.entries(faults)) {
    await writeFile(config, listing(name)['server.toml']);
    const { code, stderr } = await runCommand(['config', 'check', '--config', config], { cwd: dirname(config) });
    expect(stderr).toMatch(message);
    if (name !== './gone.mjs' && name !== './rejects.mjs') continue;
    const server = start(config);
    expect([code === 0, (await server.exited).code]).toEqual([false, code]);
    expect(server.text).toMatch(message);
  }
}, 120_000);

it('only the configuration file can name a plug-in', async () => {
  const cwd = dirname(await write({ 'empty.mjs': 'export default () => {};' }));
  for (const options of [
    { set: { 'mqtt.plugins': './empty.mjs' } },
    { env: { ROBUSTMQ_MQTT__PLUGINS: './empty.mjs' } },
  ]) {
    const server = start(undefined, { ...options, cwd });
    expect((await server.exited).code).not.toBe(0);
    expect(server.text).toContain('it can be set only in the configuration file');
  }
});

it('broker-only loads every kind of module, survives their errors, and installs them again after a failover', async () => {
  const config = await write({
    ...listing('timer.cjs', 'esm-only', './compiled.cjs'),
    'timer.cjs': "module.exports = () => void setTimeout(() => { throw new Error('in a timer'); });",
    'compiled.cjs': 'exports.default = (aedes) => aedes.once("closed", () => console.log(`{"msg":"closed"}`));',
    'node_modules/esm-only/package.json': '{ "type": "module", "exports": { "import": "./main.js" } }',
    'node_modules/esm-only/main.js': `
      let installs = 0;
      export default async (aedes) => {
        const install = ++installs;
        await new Promise((resolve) => setImmediate(resolve));
        aedes.authorizeForward = (client, packet) => ({ ...packet, payload: 'install ' + install });
      };`,
  });
  const echo = async (address: unknown) => {
    const client = await connect(`mqtt://${address}`, ONCE);
    const inbox = received(client.on('error', () => {}));
    await client.subscribeAsync('t');
    await client.publishAsync('t', '');
    return await inbox.until((all) => all.length > 0);
  };
  const grpc = `127.0.0.1:${await freePort()}`;
  start(undefined, { set: { roles: 'meta,journal', 'grpc.bind': grpc } });
  const broker = (node: string) =>
    start(config, { app: 'broker-only', set: { node_id: node, 'meta.peers.1': grpc, 'mqtt.cluster.brokers': 'one' } });
  const first = broker('2');
  expect(await echo((await first.ready()).mqtt)).toEqual(['install 1']);
  await first.waitFor(({ msg }) => msg === 'a plug-in did not handle an error');

  const second = broker('3');
  first.signal('SIGSTOP');
  expect(await echo((await second.ready()).mqtt)).toEqual(['install 1']);
  first.signal('SIGCONT');
  await first.waitFor(({ msg }) => msg === 'closed');
  await second.end();
  const again = await first.waitFor(({ msg }) => msg === 'this node serves clients again');
  expect(await echo(again['mqtt'])).toEqual(['install 2']);

  // authorizeForward counts as an authorizer, whose removal must be stated.
  await writeFile(config, `${listing()['server.toml']}mqtt.acl.rules = []\n`);
  first.signal('SIGHUP');
  expect((await first.waitFor((line) => 'waiting' in line && 'applied' in line))['waiting']).toEqual(['mqtt.plugins']);
}, 180_000);

const NODES = [process.execPath, ...(existsSync(NODE_24) ? [NODE_24] : [])];

it.each(NODES)(
  'unhandled errors are logged with the name of their plug-in, but those of the broker are fatal: %s',
  async (node) => {
    const port = await freePort();
    const config = await write({
      ...listing('./plugins/first.mjs', './plugins/second.mjs'),
      'store/pool/index.js': `module.exports = () => {
      const pool = new (require('node:events'))();
      setTimeout(() => pool.emit('error', new Error('in a pool')));
    };`,
      'plugins/first.mjs': `import pool from 'pool';
      import { connect, createServer } from 'node:net';
      pool();
      export default (aedes) => {
        connect(${port}, '127.0.0.1');
        const server = createServer((socket) => socket.write('hello')).listen(0, '127.0.0.1', () => {
          const peer = connect(server.address().port, '127.0.0.1').on('data', () => peer.resetAndDestroy());
        });
        aedes.on('client', () => void Promise.reject('a string'));
        queueMicrotask(() => { throw new Error('without a context'); });
      };`,
      'plugins/second.mjs': `import { promisify } from 'node:util';
      export default (aedes) => {
        void promisify(aedes.publish.bind(aedes))({ topic: '#' });
        aedes.authenticate = (client, username, password, done) => {
          fetch('http://127.0.0.1:${port}/');
          setTimeout(() => { throw null; });
          done(null, true);
        };
        aedes.subscribe('fatal', () => {
          // The broker schedules its work for this call with the replaced function.
          const original = globalThis.setTimeout;
          globalThis.setTimeout = () => (Promise.reject('the broker failed'), original(() => {}));
          aedes.close();
          globalThis.setTimeout = original;
        });
      };`,
    });
    await mkdir(join(dirname(config), 'node_modules'));
    await symlink('../store/pool', join(dirname(config), 'node_modules/pool'));
    const server = start(config, { env: { ROBUSTMQ_NODE: node } });
    const client = await connect(`mqtt://${(await server.ready()).mqtt}`, { ...ONCE, username: 'ann' });
    const expected = {
      './plugins/first.mjs': ['in a pool', 'ECONNREFUSED', 'ECONNRESET', 'a string', 'without a context'],
      './plugins/second.mjs': ['wildcard', 'ECONNREFUSED', 'null'],
    };
    for (const [plugin, messages] of Object.entries(expected))
      for (const message of messages)
        await server.waitFor((line) => line['plugin'] === plugin && JSON.stringify(line['err']).includes(message));
    client.on('error', () => {}).publish('fatal', '');
    expect((await server.exited).code).toBe(70);
    expect(server.text).toContain('the broker failed');
  },
  60_000,
);

it('both kinds of instance extend the class of the aedes library', async () => {
  const outfile = join(dirname(await write({})), 'program.cjs');
  const contents = `
    import { Aedes as Library } from 'aedes';
    import { Aedes } from './src/aedes.ts';
    import { createBroker } from './src/index.ts';
    createBroker().then(({ aedes }) => console.log(new Aedes() instanceof Library, aedes instanceof Library));`;
  const stdin = { contents, resolveDir: join(repositoryRoot, 'packages/mqtt-broker') };
  await build({
    stdin,
    outfile,
    bundle: true,
    platform: 'node',
    conditions: ['@robustmq/source'],
    logLevel: 'error',
    external: ['@matrixai/quic'],
  });
  expect((await promisify(execFile)(process.execPath, [outfile])).stdout).toBe('true true\n');
}, 60_000);
