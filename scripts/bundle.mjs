#!/usr/bin/env node
// Bundles the app in the current directory from the sources of all packages into dist/<app>.mjs. Also writes the native
// addon of `level` to dist/native/, the launchers, and the list of bundled npm packages to
// dist/third-party.json. Servers include the pages of apps/dashboard.
//
// robust-server and broker-only need nearly the same code, so robust-server.mjs contains both. broker-only.mjs only
// selects its program there.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { assertNoBroker, brokerCommandsFile, separateBrokerCommands } from './broker-commands-file.mjs';
import { AS_SCRIPT, BUNDLED, lazyBuiltins, lettersOfOneColumn, withoutImportCalls } from './bundling.mjs';
import { directImports } from './direct-imports.mjs';
import { writeLaunchers } from './launchers.mjs';
import { copyAddons, nativeIn } from './native-addons.mjs';
import { packagesIn } from './third-party.mjs';

/** The server's esbuild exists even after the partial installation of `npm start`. */
const { build } = createRequire(new URL('../apps/robust-server/package.json', import.meta.url))('esbuild');
const app = basename(process.cwd());
const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const packages = join(root, 'packages');
const { version } = JSON.parse(readFileSync('package.json', 'utf8'));

const isServer = app !== 'robust-bench';
const isSplit = app === 'meta-only';
const SHARING = ['robust-server', 'broker-only'];
const SHARED_BUNDLE = 'dist/robust-server.mjs';
const isShared = SHARING.includes(app);
const programs = isShared ? SHARING : [app];
const mainOf = (program) => (program === app ? 'src/main.ts' : `../${program}/src/main.ts`);
const SELECTED = "globalThis[Symbol.for('robustmq.program')]";
const sharedEntry = `
  if (${SELECTED} === 'broker-only') await import('./${mainOf('broker-only')}');
  else await import('./${mainOf('robust-server')}');`;
/** Each of these packages is a file beside the program, which only a server that uses the package loads. */
const BESIDE = ['bridges', 'kafka-server'];
const packagesBeside = {
  name: 'packages-beside',
  setup: (bundler) =>
    bundler.onResolve({ filter: new RegExp(`^@robustmq/(${BESIDE.join('|')})$`) }, ({ path }) => ({
      path: `./${basename(path)}.mjs`,
      external: true,
    })),
};
const { pages, sources } = isServer
  ? await (await import('./pages.mjs')).packPages(programs)
  : { pages: [], sources: [] };
/** The `service` command prints these files of the Debian package. */
const debianFile = (name) => readFileSync(join(root, 'packaging/debian', name), 'utf8');
const serviceFiles = {
  unit: debianFile('robustmq.service'),
  configuration: debianFile('robust-server.toml'),
  setup: debianFile('setup.sh'),
};
rmSync('dist', { recursive: true, force: true });
const { metafile } = await build({
  ...BUNDLED,
  ...(isShared
    ? { stdin: { contents: sharedEntry, resolveDir: '.' }, outfile: SHARED_BUNDLE, banner: AS_SCRIPT.banner }
    : { entryPoints: { [app]: 'src/main.ts' }, outdir: 'dist' }),
  outExtension: { '.js': '.mjs' },
  splitting: isSplit,
  chunkNames: `${app}.[name]-[hash]`, // beside the program, because files are found relative to it
  define: {
    ...BUNDLED.define,
    ...(isShared && AS_SCRIPT.define),
    __ROBUSTMQ_VERSION__: JSON.stringify(version),
    __ROBUSTMQ_SERVICE_FILES__: JSON.stringify(serviceFiles),
    __ROBUSTMQ_PAGES__: JSON.stringify(pages[0] ?? []),
    __BROKER_ONLY_PAGES__: JSON.stringify(pages[1] ?? []),
  },
  sourcemap: 'external',
  metafile: true,
  plugins: [
    nativeIn('native', { isServer }),
    packagesBeside,
    lazyBuiltins,
    lettersOfOneColumn,
    brokerCommandsFile(packages),
    directImports(packages, isSplit ? separateBrokerCommands : undefined),
  ],
});
if (isShared) writeFileSync(SHARED_BUNDLE, withoutImportCalls(readFileSync(SHARED_BUNDLE, 'utf8')));
const inputs = [...Object.keys(metafile.inputs), ...sources];
if (isServer) {
  assertCommandsAreLight(metafile.inputs);
  await buildBeside('packages/bridges/src/index.ts', 'dist/bridges.mjs');
  await buildBeside('packages/kafka-server/src/index.ts', 'dist/kafka-server.mjs', [directImports(packages)]);
}

if (isSplit) assertNoBroker(`dist/${app}.mjs`, metafile.outputs);
for (const file of Object.keys(metafile.outputs)) if (file.endsWith('.mjs')) assertNarrow(file);

// Servers with a broker spawn this program for mqtt.processes.
if (isShared) await buildBeside('packages/mqtt-broker/src/network/processes/main.ts', 'dist/listener-process.mjs');
if (app === 'broker-only')
  writeFileSync('dist/broker-only.mjs', `${SELECTED} = 'broker-only';\nawait import('./robust-server.mjs');\n`);

const usesLevel = Object.keys(metafile.inputs).some((input) => input.includes('classic-level'));
if (usesLevel) copyAddons('dist/native');
writeLaunchers(app, { cachesCommands: isShared });
writeFileSync('dist/third-party.json', JSON.stringify(packagesIn(inputs)));
// A build that Turborepo restores from its cache leaves the chunks of other builds in dist/, so packages need this list.
const bundled = Object.keys(metafile.outputs).map((file) => basename(file));
const chunks = isSplit ? bundled.filter((file) => file.endsWith('.mjs') && file !== `${app}.mjs`) : [];
if (isShared) chunks.push(`${app}.command.mjs`);
writeFileSync('dist/chunks.json', JSON.stringify(chunks));

async function buildBeside(entry, outfile, plugins = []) {
  const built = await build({ ...BUNDLED, entryPoints: [join(root, entry)], outfile, plugins, metafile: true });
  inputs.push(...Object.keys(built.metafile.inputs));
  assertNarrow(outfile);
}

/**
 * Commands such as `status` must start quickly, so main.ts may reach the server only through import(). A static import
 * of gRPC shows a violation.
 */
function assertCommandsAreLight(inputs) {
  const isLazy = (file, kind) => kind === 'dynamic-import' || (kind === 'require-call' && file.endsWith('.ts'));
  const importers = new Map(programs.map((program) => [mainOf(program), undefined]));
  for (const [file] of importers) // also visits what is added here
    for (const { path, kind } of inputs[file]?.imports ?? [])
      if (!isLazy(file, kind) && !importers.has(path)) importers.set(path, file);
  const way = [[...importers.keys()].find((file) => file.includes('/@grpc/grpc-js/'))];
  while (importers.has(way.at(-1))) way.push(importers.get(way.at(-1)));
  if (way.length > 1) throw new Error(`every command would load gRPC; use import(): ${way.slice(0, -1).join(' <- ')}`);
}

/** V8 retains the source text, at two bytes per character if any character needs two. */
function assertNarrow(bundle) {
  const wide = /.{0,40}[^\0-\x7f].{0,40}/.exec(readFileSync(bundle, 'utf8'));
  if (wide) throw new Error(`${bundle} has a character outside ASCII: ${wide[0]}`);
}
