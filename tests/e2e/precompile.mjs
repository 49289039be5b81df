#!/usr/bin/env node
// Runs the built servers and a command once, and stores the functions that they have compiled in the caches that
// src/server-process.ts uses. Node's own cache has only top-level code, so every start compiles the rest again. Loading
// functions that never run costs more than the cache saves, so commands have a cache of their own.
// This depends on internals of Node 24. If it fails, the tests are only slower.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import module from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';

const root = fileURLToPath(new URL('../..', import.meta.url));
const cache = join(root, 'node_modules/.cache/precompiled');

if (process.execArgv.includes('--expose-internals')) process.on('exit', storeCompiledCode);
else if (process.versions.node.startsWith('24.')) await writeCache();

async function writeCache() {
  rmSync(cache, { recursive: true, force: true });
  await runCluster();
  const [, defaults] = /^options='(.*)'$/m.exec(
    readFileSync(join(root, 'apps/robust-server/dist/bin/robust-server'), 'utf8'),
  );
  const server = {
    NODE_COMPILE_CACHE: join(cache, 'server'),
    // Most other V8 flags would invalidate this cache, and also the one that Node has for its own modules.
    ROBUSTMQ_NODE_OPTIONS: `${defaults} --no-memory-reducer`,
    // Transparent huge pages for malloc avoid a quarter of the page faults at startup.
    GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1',
  };
  const command = { NODE_COMPILE_CACHE: join(cache, 'command') };
  writeFileSync(join(cache, `${process.version}.json`), JSON.stringify({ server, command }));
}

/** Runs each server in one cluster, and a command against it, with this file preloaded. */
async function runCluster() {
  const { connectAsync } = await import('mqtt');
  const { freePort, runCommand, ServerProcess } = await import('./src/server-process.ts');
  // Without a home directory, the launcher enables no cache of its own.
  const env = { HOME: '', ROBUSTMQ_NODE_OPTIONS: `--expose-internals --import=${import.meta.url}` };
  const grpc = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`, '127.0.0.1:0'];
  // Only one of the two voters stores messages.
  const shared = { 'meta.peers.1': grpc[0], 'meta.peers.2': grpc[1], 'journal.replication_factor': '1' };
  const servers = ['meta-only', 'robust-server', 'broker-only'].map(
    (app, index) => new ServerProcess({ app, env, set: { ...shared, node_id: index + 1, 'grpc.bind': grpc[index] } }),
  );
  try {
    const [, ...brokers] = await Promise.all(servers.map((server) => server.ready()));
    const clients = await Promise.all(
      brokers.map(({ mqtt }, index) => connectAsync(`mqtt://${mqtt}`, { clientId: `c${index}`, clean: false })),
    );
    for (const client of clients) await client.subscribeAsync('a/#', { qos: 1 });
    for (const client of clients) await client.publishAsync('a/b', 'c', { qos: 1, retain: true });
    for (const client of clients) await client.endAsync();
    for (const { http } of brokers) await (await fetch(`http://${http}/metrics`)).text();
    await runCommand(['journal', 'nodes', '--set', `grpc.bind=${grpc[1]}`], { env });
  } finally {
    for (const server of servers.reverse()) await server.end();
  }
}

/** For a file that this process has loaded, V8 returns the same code, with all the functions compiled since. */
function storeCompiledCode() {
  const { compileSourceTextModule } = module.createRequire(import.meta.url)('internal/modules/esm/utils');
  const dist = dirname(process.argv[1]);
  // A cache is valid only for the V8 flags that wrote it, and a server changes these.
  setFlagsFromString('--no-expose-gc --heap-growing-percent=0 --no-optimize-for-size');
  module.enableCompileCache(join(cache, process.argv[2] === 'start' ? 'server' : 'command'));
  for (const file of readdirSync(dist).map((name) => join(dist, name)))
    if (file.endsWith('.mjs')) compileSourceTextModule(pathToFileURL(file).href, readFileSync(file, 'utf8'), {});
  module.flushCompileCache();
}
