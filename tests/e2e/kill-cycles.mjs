#!/usr/bin/env node
// node tests/e2e/kill-cycles.mjs [--cycles 50] [--seed 1] [--nodes 1]
//
// Kills the built robust-server under load, one node at a time. Exits with 1 if an acknowledged message was lost,
// duplicated at QoS 2, or reordered.
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';

const { values } = parseArgs({
  options: {
    cycles: { type: 'string', default: '50' },
    seed: { type: 'string', default: '1' },
    nodes: { type: 'string', default: '1' },
  },
});
const here = dirname(fileURLToPath(import.meta.url));
const bundles = mkdtempSync(join(here, '.run-'));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
process.on('exit', () => rmSync(bundles, { recursive: true, force: true }));
await build({
  entryPoints: [join(here, 'src/kill-cycles.ts')],
  outfile: join(bundles, 'kill-cycles.mjs'),
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  conditions: ['@robustmq/source'],
  external: ['mqtt'],
  logLevel: 'warning',
});
const { runKillCycles } = await import(pathToFileURL(join(bundles, 'kill-cycles.mjs')).href);
// A build may replace the artefact while this runs.
cpSync(join(here, '../../apps/robust-server/dist'), join(bundles, 'dist'), { recursive: true });

const { faults, ...numbers } = await runKillCycles({
  cycles: Number(values.cycles),
  seed: Number(values.seed),
  nodes: Number(values.nodes),
  launcher: join(bundles, 'dist/bin/robust-server'),
  say: (line) => console.log(line),
});
console.log(JSON.stringify(numbers));
for (const fault of faults.slice(0, 40)) console.log(`  ${fault}`);
console.log(faults.length === 0 ? 'all held' : `${faults.length} things that must not happen`);
process.exit(faults.length === 0 ? 0 : 1);
