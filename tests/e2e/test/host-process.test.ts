// The built libraries in an application's process: in node:cluster, short of disk space or file descriptors, and with nothing else to do.

import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { newAuthority } from '../../../packages/node-runtime/test/test-ca.js';
import { freePort, repositoryRoot } from '../src/server-process.js';
import { canMount, mountSmall, unmount } from '../src/small-disk.js';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'host-process-'));
});
afterEach(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }));

const built = (name: string, file = 'index'): string =>
  JSON.stringify(join(repositoryRoot, `packages/${name}/dist/${file}.js`));
const BROKER = `import { createBroker } from ${built('mqtt-broker')};`;

// Node opens hundreds of modules at once while it loads a library.
const OPEN_FILES_MAX = 1024;

/** Returns the printed lines. Rejects unless the program exits by itself, with 0. */
async function run(program: string, nodeOptions = ''): Promise<string[]> {
  await writeFile(join(directory, 'app.mjs'), program);
  const command = ['-c', `ulimit -n ${OPEN_FILES_MAX} && exec "$0" ${nodeOptions} app.mjs`, process.execPath];
  const { stdout } = await promisify(execFile)('sh', command, { cwd: directory, timeout: 110_000 });
  return stdout.trim().split('\n');
}

/** Runs the program in each worker, with its `id`, until all have reached its end. Returns the sorted lines. */
async function runWorkers(count: number, program: string): Promise<string[]> {
  const worker = `const id = Number(process.env.ID);\n${program}\nprocess.send('done');`;
  await writeFile(join(directory, 'worker.mjs'), worker);
  const lines = await run(`
    import cluster from 'node:cluster';
    import { once } from 'node:events';
    cluster.setupPrimary({ exec: 'worker.mjs' });
    cluster.on('exit', () => process.exit(1));
    await Promise.all(Array.from({ length: ${count} }, (_, i) => once(cluster.fork({ ID: i + 1 }), 'message')));
    process.exit(0);`);
  return lines.sort();
}

describe('in node:cluster', () => {
  const LOGGER = `const logger = { debug() {}, info() {}, error() {}, warn: (text) => /node:cluster/.test(text) && console.log(text) };`;

  it('only one worker gets a port that identifies a node', async () => {
    const lines = await runWorkers(
      2,
      `
      import { createBroker } from ${built('mqtt-broker')};
      import { BrokerPort } from ${built('mqtt-broker', 'internal')};
      import { startMeta } from ${built('meta-raft')};
      import { startRpcServer } from ${built('node-runtime')};
      const attempt = (name, opening) => opening.catch(({ code }) => console.log(name, code));
      await attempt('broker', BrokerPort.open({ host: '127.0.0.1', port: ${await freePort()} }));
      await attempt('grpc', startRpcServer({ bind: '127.0.0.1:${await freePort()}', services: [] }));
      const listeners = [{ kind: 'tcp', port: ${await freePort()} }];
      await attempt('kafka', (await createBroker()).readers.listen({ listeners, connectionsMax: 1 }));
      await attempt('meta', startMeta({ nodeId: 1, clusterName: 'c', directory: 'meta' + id, bind: '127.0.0.1:${await freePort()}' }));`,
    );
    expect(lines).toEqual(['broker EADDRINUSE', 'grpc PORT_IN_USE', 'kafka ADDRESS_IN_USE', 'meta ADDRESS_IN_USE']);
  });

  it.each(['tcp', 'ws'])('only one broker without peers gets a %s port', async (kind) => {
    const lines = await runWorkers(
      2,
      `${BROKER} ${LOGGER}
      await createBroker({ listeners: [{ kind: '${kind}', port: ${await freePort()} }], logger })
        .catch(({ code, message }) => console.log(code, message));`,
    );
    expect(lines).toEqual([expect.stringMatching(/^ADDRESS_IN_USE .*createClusterBroker\(\)/)]);
  });

  it('worker.disconnect() ends a worker whose broker has no clients', async () => {
    const lines = await run(`${BROKER}
      import cluster from 'node:cluster';
      if (cluster.isPrimary) {
        const worker = cluster.fork().on('exit', (code) => console.log('exit', code));
        worker.on('message', () => worker.disconnect());
      } else {
        await createBroker({ port: ${await freePort()} });
        process.send('ready');
        cluster.worker.on('disconnect', () => setTimeout(() => process.exit(1), 20_000).unref());
      }`);
    expect(lines).toEqual(['exit 0']);
  });

  it("a broker without peers warns about the application's ports that it shares, and no others", async () => {
    const [tcp, web] = [await freePort(), await freePort()];
    const lines = await runWorkers(
      2,
      `${BROKER} ${LOGGER}
      import { once } from 'node:events';
      import http from 'node:http';
      import net from 'node:net';
      const ports = [0, id === 1 ? ${await freePort()} : ${await freePort()}];
      const broker = await createBroker({ listeners: ports.map((port) => ({ kind: 'tcp', port })), logger });
      const tcp = net.createServer(broker.acceptStream).listen(${tcp}, '127.0.0.1');
      const web = http.createServer().listen(${web}, '127.0.0.1');
      broker.attachWebSocket(web);
      const headers = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': 13,
        'sec-websocket-protocol': 'mqtt', 'sec-websocket-key': Buffer.alloc(16).toString('base64') };
      let isReached = false;
      Promise.all([once(tcp, 'connection'), once(web, 'upgrade')]).then(() => (isReached = true));
      await Promise.all([once(tcp, 'listening'), once(web, 'listening')]);
      while (!isReached) {
        await once(net.connect(${tcp}, '127.0.0.1').end().resume(), 'close');
        (await once(http.get('http://127.0.0.1:${web}/mqtt', { headers }), 'upgrade'))[1].destroy();
      }`,
    );
    const warned = lines.map((line) => Number(/shares 127.0.0.1:(\d+) .*createClusterBroker/.exec(line)?.[1]));
    expect(warned).toEqual([tcp, web].sort());
  });

  it('only one worker of an embedded cluster gets a QUIC port', async () => {
    const peers = { 1: `127.0.0.1:${await freePort()}`, 2: `127.0.0.1:${await freePort()}` };
    const { cert, key } = await (await newAuthority('clients')).issue('broker');
    const listener = {
      kind: 'quic',
      host: '127.0.0.1',
      port: await freePort(),
      tls: { certificates: [{ cert, key }] },
    };
    const lines = await runWorkers(
      2,
      `import { createClusterBroker } from ${built('cluster')};
      await createClusterBroker({ nodeId: id, peers: ${JSON.stringify(peers)}, secret: 'a secret of the test',
        directory: 'data' + id, listeners: [${JSON.stringify(listener)}], logger: {} })
        .then(() => console.log('listens'), ({ code }) => console.log(code));`,
    );
    expect(lines).toEqual(['ADDRESS_IN_USE', 'listens']);
  });

  it('an embedded cluster forms, and shares its MQTT port without a warning', async () => {
    const peers = { 1: `127.0.0.1:${await freePort()}`, 2: `127.0.0.1:${await freePort()}` };
    const lines = await runWorkers(
      2,
      `${LOGGER}
      import { createClusterBroker } from ${built('cluster')};
      const broker = await createClusterBroker({ nodeId: id, peers: ${JSON.stringify(peers)}, secret: 'a secret of the test',
        directory: 'data' + id, port: ${await freePort()}, logger });
      setInterval(() => broker.publish({ topicName: 'from/' + id, payload: '', qos: 1 }), 100);
      console.log(id, (await new Promise((resolve) => broker.subscribe('from/' + (3 - id), resolve))).topicName);`,
    );
    expect(lines).toEqual(['1 from/2', '2 from/1']);
  });
});

(canMount() ? describe : describe.skip)('on a full disk', () => {
  const STARTS = {
    'createBroker()': async () => `${BROKER} const broker = await createBroker({ directory: 'disk/data', logger });`,
    'createClusterBroker()': async () => `import { createClusterBroker } from ${built('cluster')};
      const broker = await createClusterBroker({ nodeId: 1, peers: { 1: '127.0.0.1:${await freePort()}' },
        secret: 'a secret of the test', directory: 'disk/data', logger });`,
  };

  it.each(Object.entries(STARTS))('a republishing listener does not end the process of %s', async (_, start) => {
    const disk = join(directory, 'disk');
    await mkdir(disk);
    mountSmall(disk, 400);
    try {
      const lines = await run(`
        import { appendFileSync } from 'node:fs';
        let hasFailed = false;
        const logger = { error: (...line) => (hasFailed ||= line.includes('publish() failed')) };
        ${await start()}
        await broker.queues.add('copies', { filter: 'copy' });
        broker.subscribe('original', ({ payload }) => void broker.publish({ topicName: 'copy', payload }));
        try {
          for (;;) appendFileSync('disk/filler', Buffer.alloc(1 << 20));
        } catch {}
        for (let n = 0; !hasFailed; n++) {
          const payload = Buffer.alloc(200_000, String(n));
          await broker.publish({ topicName: 'original', payload });
          await broker.queues.list();
          await new Promise(setImmediate);
        }
        await new Promise(setImmediate); // Node reports rejections after the microtasks
        console.log(await broker.publish({ topicName: 'copy', payload: Buffer.alloc(200_000, 'last') }).catch(({ code }) => code));
        process.exit(0);`);
      expect(lines).toEqual(['DISK_FULL']);
    } finally {
      unmount(disk);
    }
  });
});

describe('file descriptors', () => {
  const SHARD = `
    const write = (n) => store.append('s', [{ key: String(n), payload: value }]);
    const has = async (n) => (await store.readByKey('s', String(n))) !== undefined;
    const prepare = () => store.createShard('s');`;
  const STORES = {
    'the LevelDB driver': `${SHARD}
      import { LevelShardStorage } from ${built('storage-adapter')};
      const open = async () => (store = await LevelShardStorage.open({ directory: 'data' }));`,
    'the journal': `${SHARD}
      import { startJournal } from ${built('journal-engine')};
      const open = () => startJournal({ directory: 'data', checkpointBytes: 1 << 20 }).then((one) => ((store = one.storage), one));`,
    'the metadata': `
      import { startMeta } from ${built('meta-raft')};
      const open = () => startMeta({ nodeId: 1, clusterName: 'c', directory: 'data' }).then((one) => ((store = one.client), one));
      const write = (n) => store.put('k' + n, value, { signal: AbortSignal.timeout(2000) });
      const has = async (n) => (await store.get('k' + n)) !== undefined;
      const prepare = () => {};`,
  };

  it.each(Object.entries(STORES))('%s resumes after a shortage, and has every acknowledged write', async (_, store) => {
    const lines = await run(`${store}
      import { closeSync, openSync } from 'node:fs';
      import { setTimeout } from 'node:timers/promises';
      const [value, acknowledged, taken] = [Buffer.alloc(256 * 1024, 'x'), [], []];
      let [store, next] = [undefined, 0];
      const attempt = (n = next++) => write(n).then(() => acknowledged.push(n), () => false);
      let service = await open();
      await prepare();
      do {
        try {
          for (;;) taken.push(openSync('app.mjs'));
        } catch {}
      } while ((await attempt()) && next < 400);
      console.log(next < 400 ? 'refused' : 'never refused');
      for (const descriptor of taken) closeSync(descriptor);
      while (!(await attempt())) await setTimeout(100);
      await service.close();
      service = await open();
      for (const n of acknowledged) if (!(await has(n))) console.log('lost', n);
      await service.close();`);
    expect(lines).toEqual(['refused']);
  });

  it('a durable broker admits only as many clients as leave some for its storage', async () => {
    const lines = await run(`${BROKER}
      import { PassThrough } from 'node:stream';
      const broker = await createBroker({ directory: 'data' });
      for (let i = 0; i < ${OPEN_FILES_MAX}; i++) broker.acceptStream(new PassThrough());
      console.log(String(broker.connectionCount));
      process.exit(0);`);
    expect(lines).toEqual(['768']);
  });
});

describe('the process stays alive', () => {
  it('while a worker waits for a retry, but not for an idle broker', async () => {
    const lines = await run(`${BROKER}
      const broker = await createBroker({ directory: 'data' });
      const worker = await broker.work('jobs', 'jobs/#', (_, { attempt }) => {
        if (attempt === 1) throw new Error('not yet');
        worker.close().then(() => console.log('done'));
      }, { retryDelayMs: 200 });
      await broker.publish({ topicName: 'jobs/1', payload: '', qos: 1 });`);
    expect(lines).toEqual(['done']);
  });

  it('while calls of a broker wait only for timers', async () => {
    const lines = await run(`${BROKER}
      import { MemoryShardStorage } from ${built('storage-adapter')};
      import { setTimeout } from 'node:timers/promises';
      class SlowStorage extends MemoryShardStorage {
        _append = (...args) => setTimeout(50, undefined, { ref: false }).then(() => super._append(...args));
      }
      const broker = await createBroker({ storage: new SlowStorage() });
      await broker.queues.add('jobs', { filter: 'jobs/#' });
      await broker.publish({ topicName: 'jobs/1', payload: '1', qos: 1 });
      await broker.queues.list();
      await broker.queues.delete('jobs');
      await broker.drain({ delayMs: 50 });
      void broker.publish({ topicName: 'state', payload: '1', qos: 1, retain: true });
      await broker.close();
      console.log('done');`);
    expect(lines).toEqual(['done']);
  });

  it('while a driver retries an append or polls for a listener, but not while it is idle', async () => {
    const lines = await run(`
      import { StorageError } from ${built('storage-adapter')};
      import { resolveExternalStorageOptions } from ${built('storage-adapter', 'external-backend/external-options')};
      import { ExternalShardStorage } from ${built('storage-adapter', 'external-backend/external-shard-storage')};
      import { systemClock as clock } from ${built('stdx', 'clock')};
      const appendGroup = () => Promise.reject(new StorageError('UNAVAILABLE', 'the backend is down'));
      const options = resolveExternalStorageOptions({ appendTimeoutMs: 300 });
      const storage = new ExternalShardStorage({ name: 'backend', appendGroup, endsOf: async () => [7] }, options, { clock });
      await storage.append('s', [{ payload: 'a' }]).catch(({ code }) => console.log(code));
      const stop = storage.onEnd('s', (end) => (console.log(String(end)), stop()));`);
    expect(lines).toEqual(['UNAVAILABLE', '7']);
  });
});

it('the module for hot reloading in docs/embed.md keeps one broker and one listener', async () => {
  const guide = await readFile(join(repositoryRoot, 'docs/embed.md'), 'utf8');
  const [, program = ''] = /## Hot reloading.*?```js(.*?)```/s.exec(guide) ?? [];
  await writeFile(
    join(directory, 'mqtt.mjs'),
    program.replace("'robustmq'", built('mqtt-broker')).replace('1883', '0'),
  );
  const lines = await run(`
    const [{ broker }] = await Promise.all([import('./mqtt.mjs?t=1'), import('./mqtt.mjs?t=2')]);
    await import('./mqtt.mjs?t=3');
    await broker.publish({ topicName: 'hello/a', payload: 'once', qos: 1 });
    await broker.close();`);
  expect(lines).toEqual(['received once']);
});

it('a StorageError keeps its name in a bundle', async () => {
  const source = join(repositoryRoot, 'packages/storage-adapter/src/contract/errors.ts');
  const esbuild = join(repositoryRoot, 'node_modules/.bin/esbuild');
  const flags = ['--bundle', '--platform=node', '--format=esm', `--outfile=${join(directory, 'errors.mjs')}`];
  await promisify(execFile)(esbuild, [source, ...flags]);
  const program = `import { StorageError } from './errors.mjs'; console.log(new StorageError('CLOSED', '').name);`;
  expect(await run(program)).toEqual(['StorageError']);
});

describe('in a heap far below the memory of the machine, a broker with default limits', () => {
  const SMALL_HEAP = '--max-old-space-size=64';

  it('refuses retained messages before the heap is full', async () => {
    const program = `${BROKER}
      const broker = await createBroker();
      let next = 0;
      const retain = () => broker.publish({ topicName: String(next++).padStart(200, '0'), payload: 'done', qos: 1, retain: true });
      try {
        for (;;) await Promise.all(Array.from({ length: 100 }, retain));
      } catch (error) {
        console.log(error.code);
      }`;
    expect(await run(program, SMALL_HEAP)).toEqual(['QUOTA_EXCEEDED']);
  }, 120_000);

  it('refuses persistent sessions before the heap is full', async () => {
    const program = `${BROKER}
      import { once } from 'node:events';
      import { connect } from 'node:net';
      const port = ${await freePort()};
      await createBroker({ port });
      let next = 0;
      // CONNECT of MQTT 3.1.1 without Clean Session. The last byte of CONNACK is its return code.
      const header = Buffer.from('101400044d5154540400003c0008', 'hex');
      async function fill() {
        for (;;) {
          const socket = connect(port, '127.0.0.1');
          socket.write(Buffer.concat([header, Buffer.from(String(next++).padStart(8, '0'))]));
          const [connack] = await once(socket, 'data');
          socket.resetAndDestroy();
          if (connack[3] !== 0) return connack[3];
        }
      }
      console.log(await Promise.race(Array.from({ length: 50 }, fill)));
      process.exit();`;
    expect(await run(program, SMALL_HEAP)).toEqual(['3']);
  }, 120_000);
});
