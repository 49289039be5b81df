// Uses the installed libraries with other tools: bundlers, a CommonJS TypeScript project, Jest and Fastify.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { build } from 'esbuild';
import { commandsIn } from './manual.js';
import { ScratchProject } from './scratch-project.js';
import { freePort, repositoryRoot } from './server-process.js';

const LIBRARIES = ['mqtt-broker', 'meta-raft', 'journal-engine', 'storage-adapter', 'cluster'];

/** `installed` returns a directory with the package `robustmq`, or with the separate packages of `@robustmq`. */
export function testEcosystem(prefix: 'robustmq' | '@robustmq', installed: () => string): void {
  const main = prefix === 'robustmq' ? prefix : `${prefix}/mqtt-broker`;
  const inMemory = `
    import { createBroker } from '${main}';
    createBroker({ listeners: [{ kind: 'ws', port: 0 }], logger: {} }).then(async (broker) => {
      broker.aedes.subscribe('t', ({ payload }, done) => done(console.log(String(payload))));
      await broker.publish({ topicName: 't', payload: 'bundled', qos: 1 });
      await broker.close();
    });`;

  it.each([
    ['esm', 'bundle.mjs'],
    ['cjs', 'bundle.cjs'],
  ] as const)('esbuild bundles a broker as %s', async (format, outfile) => {
    await using project = await ScratchProject.create(installed(), { 'app.mjs': inMemory });
    await build({
      absWorkingDir: project.directory,
      entryPoints: ['app.mjs'],
      bundle: true,
      platform: 'node',
      format,
      outfile,
      logLevel: 'error',
    });
    expect(await project.run(outfile)).toBe('bundled\n');
  });

  if (prefix === 'robustmq')
    it("the manual's esbuild recipe deploys an application with a directory and a cluster", async () => {
      const app = `
        import { createBroker } from 'robustmq';
        import { createClusterBroker } from 'robustmq/cluster';
        const node = { nodeId: 1, peers: { 1: '127.0.0.1:${await freePort()}' }, secret: 'a secret of enough characters' };
        for (const open of [
          () => createBroker({ directory: 'single', logger: {} }),
          () => createClusterBroker({ ...node, directory: 'cluster', logger: {} }),
        ]) {
          const first = await open();
          await first.queues.add('jobs', { filter: 't' });
          await first.publish({ topicName: 't', payload: 'stored', qos: 1 });
          await first.close();
          const second = await open();
          let handle;
          const job = new Promise((resolve) => (handle = resolve));
          await second.work('jobs', 't', handle);
          console.log(String((await job).payload));
          await second.close();
        }`;
      // Outside the installation, so that the deployed directory can resolve only its own files.
      await using project = await ScratchProject.create(tmpdir(), { 'app.mjs': app });
      const modules = join(project.directory, 'node_modules');
      await fs.symlink(join(installed(), 'node_modules/robustmq'), join(modules, 'robustmq'));
      const recipe = commandsIn(repositoryRoot, 'docs/reference/embedding.md').filter((line) => line.includes('dist/'));
      const script = recipe.join('\n').replace('npx ', join(repositoryRoot, 'node_modules/.bin/'));
      await promisify(execFile)('sh', ['-ec', script], { cwd: project.directory });
      await fs.rm(modules, { recursive: true });
      expect(await project.run('dist/app.mjs')).toBe('stored\nstored\n');
    }, 120_000);

  it('webpack bundles a broker', async () => {
    const bundle = `
      const options = { mode: 'production', target: 'node', entry: './app.mjs', optimization: { minimize: false } };
      require('webpack')(options, (error, stats) => process.stdout.write(error?.stack ?? stats.toString('errors-only')));`;
    await using project = await ScratchProject.create(installed(), { 'app.mjs': inMemory, 'bundle.js': bundle });
    expect(await project.run('bundle.js')).toBe('');
    expect(await project.run('dist/main.js')).toBe('bundled\n');
  });

  it('a CommonJS TypeScript project compiles, and runs in Node and in Jest', async () => {
    const service = `
      import { createBroker } from '${main}';
      import { startJournal } from '${prefix}/journal-engine';
      import { startMeta } from '${prefix}/meta-raft';
      import { TestBroker } from '${prefix}/mqtt-broker/testing';
      import { ShardStorage } from '${prefix}/storage-adapter';
      export { createClusterBroker } from '${prefix}/cluster';
      export { describeShardStorage } from '${prefix}/storage-adapter/suite';
      export { Aedes } from '${main}/aedes';
      export async function retain(topicName: string): Promise<number> {
        await (await TestBroker.start()).close();
        const meta = await startMeta({ directory: 'meta' });
        const journal = await startJournal({ directory: 'journal' }, { meta: meta.client });
        if (!(journal.storage instanceof ShardStorage)) throw new Error('a library was loaded twice');
        const broker = await createBroker({ port: 0, storage: journal.storage, directory: 'broker' });
        // @ts-expect-error the types are not any
        broker.aedes.on('client', ({ id }) => id.toFixed());
        await broker.publish({ topicName, payload: 'up', qos: 1, retain: true });
        const { retainedMessages } = broker.stats;
        for (const part of [broker, journal, meta]) await part.close();
        return retainedMessages;
      }`;
    await using project = await ScratchProject.create(installed(), {
      'service.ts': service,
      'service.test.js': `it('retains', async () => expect(await require('./service').retain('b')).toBe(2), 60000);`,
      'main.js': `import('${main}').then(async ({ MqttError }) => {
        console.log(MqttError === require('${main}').MqttError, await require('./service').retain('a'));
      });`,
    });
    expect(await project.compile({ module: 'node16', noEmit: true })).toBe('');
    // The settings of NestJS 10, which TypeScript 7 does not support.
    expect(await project.compile({ module: 'commonjs', target: 'es2021' }, 'TypeScript 5')).toBe('');
    expect(await project.run('main.js')).toBe('true 1\n');
    const jest = join(repositoryRoot, 'node_modules/jest/bin/jest.js');
    expect(JSON.parse(await project.run(jest, '--json', '--transform={}'))).toMatchObject({ numPassedTests: 1 });
  });

  it('MQTT and a route of @fastify/websocket share a port, whichever is added first', async () => {
    const program = `
      import { once } from 'node:events';
      import { get } from 'node:http';
      import websocket from '@fastify/websocket';
      import Fastify from 'fastify';
      import mqtt from 'mqtt';
      import { createBroker } from '${main}';
      for (const first of ['broker', 'plug-in']) {
        const [app, broker] = [Fastify(), await createBroker({ logger: {} })];
        if (first === 'broker') broker.attachWebSocket(app.server);
        await app.register(websocket);
        if (first === 'plug-in') broker.attachWebSocket(app.server);
        app.get('/chat', { websocket: true }, () => {});
        app.addHook('preClose', () => broker.close());
        const url = await app.listen({ port: 0, host: '127.0.0.1' });
        const client = await mqtt.connectAsync(url.replace('http', 'ws') + '/mqtt', { reconnectPeriod: 0 }, false);
        const [{ qos }] = await client.subscribeAsync('t', { qos: 1 });
        const key = Buffer.alloc(16).toString('base64');
        const headers = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': 13, 'sec-websocket-key': key };
        const [{ statusCode }, socket] = await once(get(url + '/chat', { headers }), 'upgrade');
        console.log(qos, statusCode);
        socket.destroy();
        await client.endAsync();
        await app.close();
      }`;
    await using project = await ScratchProject.create(installed(), { 'app.mjs': program });
    expect(await project.run('app.mjs')).toBe('1 101\n1 101\n');
  });

  it.each(LIBRARIES)('the README of %s leads to its reference, and to no missing page', async (library) => {
    const home = join(installed(), 'node_modules', prefix, prefix === 'robustmq' ? '' : library);
    const linked = new Set([join(home, prefix === 'robustmq' ? `packages/${library}` : '', 'README.md')]);
    for (const page of linked) {
      // also visits what is added here
      const text = page.endsWith('.md') ? await fs.readFile(page, 'utf8') : '';
      for (const [, path = ''] of text.matchAll(/\]\(([^)#:\s]+)[#)]/g)) linked.add(join(dirname(page), path));
    }
    expect(linked).toContain(join(home, `docs/reference/api/${library}.md`));
    expect([...linked].filter((file) => !file.startsWith(home) || !existsSync(file))).toEqual([]);
  });
}
