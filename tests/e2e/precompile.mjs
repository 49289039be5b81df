#!/usr/bin/env node
// Compiles all functions of the built servers into a compile cache, and writes the environment in which
// src/server-process.ts uses it. Node's own cache has only top-level code, so every start compiles the rest again.
// This depends on internals of Node 24. If it fails, the tests are only slower.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import module from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';

const root = fileURLToPath(new URL('../..', import.meta.url));
const cache = join(root, 'node_modules/.cache/precompiled');

if (process.execArgv.includes('--expose-internals')) compileServers();
else if (process.versions.node.startsWith('24.')) writeCache();

/** A cache is valid only for the V8 flags that wrote it, so a child process compiles with the flags of the servers. */
function writeCache() {
  const [, defaults] = /\$\{ROBUSTMQ_NODE_OPTIONS-(.*?)\}/.exec(
    readFileSync(join(root, 'scripts/launcher.sh'), 'utf8'),
  );
  // Otherwise V8 would mark the additional bytecode repeatedly, and then discard it.
  const options = `${defaults} --initial-old-space-size=256 --no-memory-reducer --no-flush-bytecode`;
  rmSync(cache, { recursive: true, force: true });
  execFileSync(process.execPath, [...options.split(' '), '--expose-internals', fileURLToPath(import.meta.url)]);
  const environment = { NODE_COMPILE_CACHE: cache, ROBUSTMQ_NODE_OPTIONS: options };
  writeFileSync(join(cache, `${process.version}.json`), JSON.stringify(environment));
}

function compileServers() {
  const { compileSourceTextModule } = module.createRequire(import.meta.url)('internal/modules/esm/utils');
  const files = ['robust-server', 'meta-only', 'broker-only']
    .map((app) => join(root, 'apps', app, 'dist'))
    .flatMap((dist) => readdirSync(dist).map((name) => join(dist, name)))
    .filter((file) => file.endsWith('.mjs'));
  const compile = (file) => compileSourceTextModule(pathToFileURL(file).href, readFileSync(file, 'utf8'), {});
  setFlagsFromString('--no-lazy');
  const compiled = files.map(compile);
  setFlagsFromString('--lazy');
  // V8 reuses the code above while it is referenced, and Node stores it under the restored flags.
  module.enableCompileCache(cache);
  compiled.push(...files.map(compile));
}
