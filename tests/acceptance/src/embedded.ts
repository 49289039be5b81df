// The broker as a library: a separate process that calls createBroker(), with a directory or in memory.

import { chmod, mkdtemp, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from '@jest/globals';
import { freePort, repositoryRoot, ServerProcess } from '@robustmq/e2e/server-process';
import { build } from 'esbuild';
import { LOGINS, newCertificate, RULES, writePasswordFile } from './access.js';
import type { Composition } from './composition.js';
import type { EmbeddingOptions } from './embedding-program.js';
import { AUTO_SUBSCRIBE, REWRITE } from './topics.js';

export async function embed(where: 'in a directory' | 'in memory'): Promise<Composition> {
  const root = await mkdtemp(join(tmpdir(), 'robustmq-embedded-'));
  const launcher = await bundleProgram(root);
  const [tcp, ws, tls] = [await freePort(), await freePort(), await freePort()];
  const listeners = [{ kind: 'ws', port: ws }] as const;
  const defaults = { port: tcp, listeners, ...(where === 'in memory' ? {} : { directory: join(root, 'data') }) };
  const start = async (options: EmbeddingOptions) => {
    const started = new ServerProcess({
      launcher,
      env: { BROKER_OPTIONS: JSON.stringify({ ...defaults, ...options }) },
    });
    await started.ready();
    return started;
  };
  let program = await start({});
  const plain = { tcp: `127.0.0.1:${tcp}`, ws: `127.0.0.1:${ws}` };
  const composition: Composition = {
    broker: plain,
    async killAndRestart() {
      await program.end('SIGKILL');
      program = await start({});
    },
    async restartConfigured() {
      const { cert, key, ca } = await newCertificate();
      expect(await program.end('SIGTERM')).toBe(0); // a closed broker must leave no handle open
      program = await start({
        listeners: [...listeners, { kind: 'tls', port: tls, tls: { certificates: [{ cert, key }] } }],
        logins: LOGINS,
        auth: { acl: { rules: RULES }, passwordFile: await writePasswordFile(), anonymous: 'loopback' },
        rewrite: [REWRITE],
        autoSubscribe: [AUTO_SUBSCRIBE],
        engine: { streams: ['readings keep=1d readings/#'] },
      });
      composition.broker = { ...plain, tls: { address: `127.0.0.1:${tls}`, caFile: ca } };
    },
    async stop() {
      await program.end('SIGKILL');
      await rm(root, { recursive: true, force: true });
    },
  };
  return composition;
}

/** Bundles the sources, so that the libraries need not be built. Returns an executable file. */
async function bundleProgram(folder: string): Promise<string> {
  const outfile = join(folder, 'program.mjs');
  // A native addon cannot be bundled.
  const parent = await realpath(join(repositoryRoot, 'packages/storage-adapter/node_modules/level'));
  const level = join(parent, '../classic-level/index.js');
  await build({
    entryPoints: [fileURLToPath(new URL('embedding-program.ts', import.meta.url))],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20.19',
    logLevel: 'error',
    conditions: ['@robustmq/source'],
    alias: { 'classic-level': level },
    external: [level, '@matrixai/quic'],
    banner: {
      js: "#!/usr/bin/env node\nimport { createRequire as requireFor } from 'node:module'; const require = requireFor(import.meta.url);",
    },
  });
  await chmod(outfile, 0o755);
  return outfile;
}
