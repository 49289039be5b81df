#!/usr/bin/env node
// Generates files from the source code:
//   - docs/reference/errors.md and metrics.md, below their markers
//   - docs/reference/configuration.md, commands.md and http-api.md
//   - broker-options.ts, which exposes the broker's options as settings
//
// With --check, it writes nothing and exits with 1 if a file is out of date.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { apiReference } from './api-reference.mjs';
import { BUNDLED, nativeIn } from './bundling.mjs';
import { commandsReference } from './commands-reference.mjs';
import { metricsReference } from './metrics-reference.mjs';
import { placeholder } from './placeholder.mjs';
import { processErrors } from './process-errors.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

/** Package, error class, catalogue. */
const CATALOGUES = [
  ['mqtt-broker', 'MqttError', 'MQTT_ERRORS'],
  ['storage-adapter', 'StorageError', 'STORAGE_ERRORS'],
  ['journal-engine', 'JournalError', 'JOURNAL_ERRORS'],
  ['meta-raft', 'MetaError', 'META_ERRORS'],
  ['bridges', 'BridgeError', 'BRIDGE_ERRORS'],
  ['wal', 'WalError', 'WAL_ERRORS'],
];
const MARKER = '<!-- written by scripts/reference.mjs from here on -->';

const scratch = mkdtempSync(join(tmpdir(), 'robustmq-reference-'));
try {
  await settle('docs/reference/errors.md', errorsReference);
  await settle('docs/reference/metrics.md', metricsOfPackages);
  await settle('packages/node-runtime/src/config/broker-options.ts', brokerOptions);
  await settle('docs/reference/configuration.md', configurationReference);
  await settle('docs/reference/commands.md', programsReference);
  await settle('docs/reference/http-api.md', routesReference);
} finally {
  rmSync(scratch, { recursive: true });
}

/** Updates a file to the result of `expected`. With --check, reports the difference instead. */
async function settle(name, expected) {
  const file = join(root, name);
  const written = existsSync(file) ? readFileSync(file, 'utf8') : '';
  const text = await expected(written);
  if (written === text) return;
  if (process.argv.includes('--check')) {
    console.error(`${name} is out of date: run node scripts/reference.mjs`);
    process.exitCode = 1;
  } else writeFileSync(file, text);
}

async function errorsReference(written) {
  const { RUNTIME_ERRORS } = await load('packages/node-runtime/src/errors.ts');
  const sections = await Promise.all(CATALOGUES.map(section));
  return belowMarker(written, [processErrors(RUNTIME_ERRORS), ...sections].join('\n\n'));
}

/** Preserves the hand-written text above the marker. */
function belowMarker(written, text) {
  return `${written.split(MARKER)[0].trimEnd()}\n\n${MARKER}\n\n${text}\n`;
}

function metricsOfPackages(written) {
  const files = readdirSync(join(root, 'packages'))
    .map((name) => join(root, 'packages', name, 'src'))
    .filter(existsSync)
    .flatMap((source) => readdirSync(source, { recursive: true }).map((name) => join(source, name)))
    .filter((file) => file.endsWith('.ts') && !/\.test\.ts$|\/(gen|testing)\//.test(file));
  const sources = files.sort().map((file) => readFileSync(file, 'utf8'));
  return belowMarker(written, metricsReference(sources.filter((source) => /metrics/i.test(source))));
}

async function section([name, className, catalogueName]) {
  const source = `packages/${name}/src`;
  const file = readdirSync(join(root, source), { recursive: true }).find((each) => basename(each) === 'errors.ts');
  const { [catalogueName]: catalogue } = await load(`${source}/${file}`);
  const rows = Object.entries(catalogue).map(([code, { when, next }]) => `| \`${code}\` | ${when} | ${next} |`);
  return [`### \`${className}\`, packages/${name}`, '', '| code | when | next |', '|---|---|---|', ...rows].join('\n');
}

/** node-runtime cannot import the broker, so the settings for the broker's options are generated into node-runtime. */
async function brokerOptions() {
  const source = 'packages/mqtt-broker/src/limits/option-tables.ts';
  const sentences = firstParagraphs(readFileSync(join(root, source), 'utf8'));
  const tables = {};
  for (const options of Object.values(await load(source)))
    for (const [option, { setting, changes: _, ...facts }] of Object.entries(options)) {
      if (setting === undefined) continue;
      const [, table, name] = /^(.*)\.(.*)$/.exec(setting);
      tables[table] ??= {};
      tables[table][name] = { ...facts, sentence: sentences.get(option) };
    }
  const text = `// Written by scripts/reference.mjs from ${source}. Do not edit.

export const BROKER_OPTIONS = ${JSON.stringify(tables)} as const;`;
  const biome = join(root, 'node_modules/.bin/biome');
  return execFileSync(biome, ['format', '--stdin-file-path=broker-options.ts'], {
    cwd: root,
    input: text,
    encoding: 'utf8',
  });
}

/** Returns the first paragraph of each doc comment, keyed by the name of its declaration. */
function firstParagraphs(source) {
  const comments = source.matchAll(/\/\*\*((?:(?!\*\/).)*)\*\/\s*(\w+): \{/gs);
  return new Map(
    [...comments].map(([, comment, name]) => {
      const lines = comment.split('\n').map((line) => line.replace(/^\s*\*?\s?/, '').trimEnd());
      return [name, lines.join('\n').trim().split('\n\n')[0].replaceAll('\n', ' ')];
    }),
  );
}

async function configurationReference() {
  const { configurationReference: text } = await load('packages/node-runtime/src/config/generate-reference.ts');
  return text();
}

async function programsReference() {
  const { programOf: server } = await load('packages/roles/src/cli/command-line.ts');
  const { programOf: bench } = await load('apps/robust-bench/src/command-line.ts');
  const { bySection } = await load('packages/roles/src/cli-parser/help-sections.ts');
  const app = { name: 'robust-server', summary: 'The server. `meta-only` and `broker-only` have the same commands.' };
  return commandsReference([server(app, { environment: {} }), bench({})], bySection);
}

async function routesReference() {
  const { openApiDocument } = await load('packages/roles/src/http-api/dashboard.ts');
  const { signal } = new AbortController();
  const node = { __proto__: placeholder, context: { stopSignal: signal }, recoveryRequested: signal };
  return apiReference(openApiDocument(node, placeholder));
}

async function load(entry) {
  const outfile = join(scratch, `${entry.replaceAll('/', '-')}.mjs`);
  const entryPoints = [join(root, entry)];
  await build({ ...BUNDLED, entryPoints, outfile, plugins: [nativeIn('.')], logLevel: 'error' });
  return await import(pathToFileURL(outfile).href);
}
