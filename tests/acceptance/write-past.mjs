#!/usr/bin/env node
// node tests/acceptance/write-past.mjs NAME LAUNCHER
//
// Populates a data directory with the earlier server that LAUNCHER starts (built by tests/e2e/build-earlier.mjs), and
// stores it as past/NAME-killed.tar.gz. A second one, after a graceful shutdown, becomes past/NAME-stopped.tar.gz.
// test/data-directories.test.ts opens both.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const [name, launcher] = process.argv.slice(2);
if (!name || !launcher) throw new Error('usage: write-past.mjs NAME LAUNCHER');
const here = dirname(fileURLToPath(import.meta.url));
const bundles = mkdtempSync(join(here, '.run-'));
cpSync(join(here, 'src/paho_client.py'), join(bundles, 'paho_client.py'));
process.on('exit', () => rmSync(bundles, { recursive: true, force: true }));
const contents = ['deployment', 'past', 'programs'].map((file) => `export * from './src/${file}.ts';`).join('\n');
await build({
  stdin: { contents, resolveDir: here, loader: 'ts' },
  outfile: join(bundles, 'write-past.mjs'),
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  conditions: ['@robustmq/source'],
  external: ['mqtt', 'mqtt-packet'],
  logLevel: 'warning',
});
const { clientPrograms, deploy, leaveBehind, PAST_SETTINGS } = await import(
  pathToFileURL(join(bundles, 'write-past.mjs')).href
);

mkdirSync(join(here, 'past'), { recursive: true });
const clients = clientPrograms();
for (const [end, signal] of Object.entries({ killed: 'SIGKILL', stopped: 'SIGTERM' })) {
  const deployment = await deploy('one node', { program: { launcher }, settings: PAST_SETTINGS });
  await leaveBehind(deployment, clients);
  await deployment.process.end(signal);
  const archive = join(here, 'past', `${name}-${end}.tar.gz`);
  // Ballast files reserve disk space with megabytes of random bytes; a start creates them again.
  execFileSync('tar', ['-czf', archive, '--exclude=ballast', '-C', deployment.root, '1']);
  await deployment.stop();
}
await Promise.all(clients.map((client) => client.close()));
