// The `robustmq` package contains the libraries as self-contained bundles without dependencies.

import { execFile } from 'node:child_process';
import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { nodeFileTrace } from '@vercel/nft';
import { Reader } from '../src/manual.js';
import { freePort, repositoryRoot } from '../src/server-process.js';

let directory: string;
beforeAll(async () => {
  directory = await fs.mkdtemp(path.join(os.tmpdir(), 'libraries-'));
  await fs.mkdir(path.join(directory, 'lib'));
  await fs.writeFile(path.join(directory, 'package.json'), '{ "type": "module" }');
  const scripts = path.join(repositoryRoot, 'scripts/distribution/libraries.mjs');
  await run(`
    import { writeLibraries } from ${JSON.stringify(scripts)};
    await writeLibraries(${JSON.stringify(repositoryRoot)}, 'lib');`);
  await fs.cp(path.join(repositoryRoot, 'apps/robust-server/dist/native'), path.join(directory, 'lib/native'), {
    recursive: true,
  });
}, 120_000);
afterAll(() => fs.rm(directory, { recursive: true, force: true }));

async function run(program: string): Promise<string> {
  const node = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { cwd: directory });
  return (await node).stdout;
}

it('A broker with a data directory needs only the package', async () => {
  const program = `
    import { createBroker } from './lib/packages/mqtt-broker.js';
    const broker = await createBroker({ directory: 'data' });
    console.log(broker.stats.retainedMessages);
    await broker.publish({ topicName: 'state', payload: 'up', qos: 1, retain: true });
    await broker.close();`;
  expect([await run(program), await run(program)]).toEqual(['0\n', '1\n']);
}, 120_000);

it.each(['packages', 'commonjs'])('A file tracer finds the LevelDB addons from lib/%s', async (format) => {
  const base = await fs.realpath(directory);
  const { fileList } = await nodeFileTrace([path.join(base, 'lib', format, 'mqtt-broker.js')], { base });
  const addons = (await fs.readdir(path.join(base, 'lib/native'))).map((file) => path.join('lib/native', file));
  expect([...fileList]).toEqual(expect.arrayContaining(addons));
});

it('A copy of the directory of a closed broker has its sessions, queued and retained messages', async () => {
  const port = await freePort();
  const withBroker = (data: string, steps: string) => `
    import { createRequire } from 'node:module';
    import { createBroker } from './lib/packages/mqtt-broker.js';
    const mqtt = createRequire(${JSON.stringify(path.join(repositoryRoot, 'tests/e2e/'))})('mqtt');
    const broker = await createBroker({ directory: '${data}', port: ${port} });
    const client = mqtt.connect('mqtt://127.0.0.1:${port}', { clientId: 'archive', clean: false });
    ${steps}
    await broker.close();`;
  const queue = `
    await client.subscribeAsync('state', { qos: 2 });
    await client.endAsync();
    await broker.publish({ topicName: 'state', payload: 'up', qos: 2, retain: true });`;
  const receive = `
    const payload = await new Promise((resolve) => client.once('message', (_topic, bytes) => resolve(bytes)));
    console.log(String(payload), broker.stats.retainedMessages);
    await client.endAsync();`;
  await run(withBroker('mqtt-data', queue));
  await fs.mkdir(path.join(directory, 'backup'));
  const reader = new Reader({ root: repositoryRoot, directory, env: { PATH: process.env['PATH'] ?? '' } });
  await reader.type('docs/backup.md', 'cp -a', { own: { '/backup': 'backup' } });
  await fs.rm(path.join(directory, 'mqtt-data'), { recursive: true });
  expect(await run(withBroker('backup/mqtt-data', receive))).toBe('up 1\n');
}, 120_000);

it('Its types are complete: a strict program that checks them compiles, and gets no `any`', async () => {
  const program = `
    import { createServer } from 'node:net';
    import { createBroker } from './lib/types/mqtt-broker.js';
    import { Aedes, type AuthenticateError, AuthErrorCode } from './lib/types/mqtt-broker/aedes.js';
    export { connect } from './lib/types/mqtt-broker/client.js';
    export { startJournal } from './lib/types/journal-engine.js';
    const broker = await createBroker({ port: 0 });
    broker.aedes.on('client', ({ id }) => id.toUpperCase());
    // @ts-expect-error an id is text
    broker.aedes.on('client', ({ id }) => id.toFixed());
    export const aedes = await Aedes.createBroker({
      directory: 'data',
      authenticate: (client, username, password, done) => {
        const error: AuthenticateError = Object.assign(new Error(), { returnCode: AuthErrorCode.NOT_AUTHORIZED });
        done(client.req === undefined && password?.toString() === username ? null : error, true);
      },
    });
    aedes.on('publish', ({ topic }, client) => [topic.length, client?.id.length]);
    // @ts-expect-error there may be no client
    aedes.on('publish', (_packet, client) => client.id);
    createServer(aedes.handle);`;
  await fs.writeFile(path.join(directory, 'program.ts'), program);
  const compilerOptions = {
    strict: true,
    skipLibCheck: false,
    noEmit: true,
    module: 'node16',
    target: 'es2022',
    lib: ['es2023', 'esnext.disposable'],
    types: ['node'],
    typeRoots: [path.join(repositoryRoot, 'node_modules/@types')],
  };
  const settings = JSON.stringify({ compilerOptions, files: ['program.ts'] });
  await fs.writeFile(path.join(directory, 'tsconfig.json'), settings);
  const compiler = path.join(repositoryRoot, 'node_modules/.bin/tsc');
  const compiled = await promisify(execFile)(compiler, ['-p', directory]).catch(({ stdout }) => ({ stdout }));
  expect(compiled.stdout).toBe('');
}, 120_000);

it('A pending call keeps the process alive while its service is down, and a settled one does not', async () => {
  const peers = JSON.stringify({ 1: `127.0.0.1:${await freePort()}` });
  const connect = `
    import { campaign, connectMeta } from './lib/packages/meta-raft/client.js';
    const meta = connectMeta({ endpoints: Object.values(${peers}), requestTimeoutMs: 1_000 });
    const signal = AbortSignal.timeout(2_000); // this timer keeps no process alive`;
  const journal = `
    import { startJournalNode } from './lib/packages/journal-engine.js';
    import { RemoteShardStorage } from './lib/packages/journal-engine/client.js';
    const options = { peers: { 1: '127.0.0.1:${await freePort()}' }, secret: 'a-long-enough-secret-for-a-test' };
    const node = await startJournalNode({ ...options, nodeId: 1, directory: 'journal' });
    const storage = await RemoteShardStorage.open({ ...options, requestTimeoutMs: 5_000, appendTimeoutMs: 1_000 });
    const shard = await storage.createShard('orders');
    await node.close();
    const print = ({ code }) => console.log(code);
    await storage.append(shard, [{ payload: 'paid' }]).catch(print);
    await storage.listShards().catch(print);
    await new Promise((onError) => storage.follow(shard, 0, { onRecords() {}, onError })).then(print);
    await storage.close();`;
  const printed = await Promise.all([
    run(`${connect}\nawait meta.put('a', 'b').catch(({ code }) => console.log(code));`),
    run(`${connect}\nfor await (const _ of meta.watch({ key: 'a' }, { signal }));\nconsole.log('ended');`),
    run(`${connect}\nawait campaign(meta, { key: 'a', value: 'b', signal }).catch(({ name }) => console.log(name));`),
    run(journal),
  ]);
  expect(printed).toEqual(['UNAVAILABLE\n', 'ended\n', 'TimeoutError\n', 'UNAVAILABLE\n'.repeat(3)]);
}, 120_000);

it('A commit that waits for its interval keeps the process alive', async () => {
  const program = `
    import { startJournal } from './lib/packages/journal-engine.js';
    const { storage } = await startJournal({ directory: 'commits', offsetCommitIntervalMs: 500 });
    for (const offset of [1, 2]) await storage.commitOffsets('billing', [{ shard: 'orders', offset }]);
    console.log('committed');
    await storage.close();`;
  expect(await run(program)).toBe('committed\n');
}, 120_000);

it('A second copy of the package works with the first, or names it as the cause of a conflict', async () => {
  await fs.cp(path.join(directory, 'lib'), path.join(directory, 'copy'), { recursive: true });
  const program = `
    import { createServer } from 'node:http';
    const load = async (root) => Object.assign({}, ...(await Promise.all(
      ['mqtt-broker', 'storage-adapter', 'meta-raft'].map((name) => import('./' + root + '/packages/' + name + '.js')))));
    const [one, two] = [await load('lib'), await load('copy')];
    const server = createServer();
    const storage = new one.MemoryShardStorage();
    for (const start of [
      (copy) => copy.createBroker({ directory: 'twice' }),
      (copy) => copy.createBroker({ port: ${await freePort()} }),
      (copy) => copy.LevelShardStorage.open({ directory: 'twice-level' }),
      (copy) => copy.startMeta({ nodeId: 1, clusterName: 'c', directory: 'twice-meta', bind: '127.0.0.1:${await freePort()}' }),
      (copy) => copy.createBroker({ storage }),
      (copy) => copy.createBroker().then((broker) => (broker.attachWebSocket(server), broker)),
    ]) {
      const first = await start(one);
      await start(two).catch(({ code, message }) => console.log(code, /loaded twice|close (it|that one) first/i.exec(message)?.[0]));
      await first.close();
      await (await start(two)).close();
    }
    await storage.read('missing').catch((error) => console.log([error instanceof two.StorageError, error instanceof two.MetaError].join()));`;
  expect((await run(program)).trim().split('\n')).toEqual([
    'DIRECTORY_IN_USE loaded twice',
    'ADDRESS_IN_USE loaded twice',
    'DIRECTORY_IN_USE loaded twice',
    'ADDRESS_IN_USE loaded twice',
    'STORAGE_IN_USE Close that one first',
    'INVALID_OPTION close it first',
    'true,false',
  ]);
}, 120_000);
