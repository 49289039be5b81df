// The libraries of the workspace, as separate archives or as one set of files without dependencies. For each entry
// point of a package, such as `mqtt-broker/testing`, that set has lib/packages/mqtt-broker/testing.js and
// lib/types/mqtt-broker/testing.d.ts.
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { create, extract } from 'tar';
import { BUNDLED, nativeIn } from './bundling.mjs';
import { ForeignTypes } from './foreign-types.mjs';

export const PACKAGES = [
  'stdx',
  'wal',
  'storage-adapter',
  'meta-raft',
  'journal-engine',
  'mqtt-broker',
  'node-runtime',
];
/** The conformance suite runs under its user's jest. */
const EXTERNAL = [...BUNDLED.external, '@jest/globals'];

/** Needs the built packages, for their types. Returns the paths of the bundled source files. */
export async function writeLibraries(root, lib) {
  const entries = PACKAGES.flatMap((name) => entriesOf(root, name));
  const { metafile } = await build({
    ...BUNDLED,
    external: EXTERNAL,
    entryPoints: Object.fromEntries(entries.map(({ entry, source }) => [entry, source])),
    outdir: join(lib, 'packages'),
    splitting: true,
    metafile: true,
    chunkNames: 'shared/[name]-[hash]',
    plugins: [nativeIn('../../native')],
  });
  const foreign = new ForeignTypes(join(lib, 'types/foreign'));
  for (const name of PACKAGES) copyTypes(root, name, { types: join(lib, 'types'), foreign });
  for (const { entry, types } of entries) writeEntry(join(lib, 'types'), entry, types);
  return Object.keys(metafile.inputs);
}

/** Writes one archive per library. Needs the built packages. */
export async function packLibraries(root, folder) {
  mkdirSync(folder, { recursive: true });
  // Archives of another version would conflict in `npm install *.tgz`.
  for (const file of readdirSync(folder)) if (/^robustmq-.*\.tgz$/.test(file)) rmSync(join(folder, file));
  const stage = mkdtempSync(join(tmpdir(), 'robustmq-libraries-'));
  try {
    // pnpm replaces the workspace: and catalog: ranges, as it does when publishing.
    const pack = [...PACKAGES.map((name) => `--filter=@robustmq/${name}`), 'pack', '--pack-destination', stage];
    await promisify(execFile)(join(root, 'node_modules/.bin/pnpm'), pack, { cwd: root });
    for (const file of readdirSync(stage)) await repack(join(stage, file), join(folder, file));
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

async function repack(from, to) {
  const cwd = mkdtempSync(`${from}-`);
  extract({ file: from, cwd, sync: true });
  const manifest = join(cwd, 'package/package.json');
  writeFileSync(manifest, `${JSON.stringify(withPeers(JSON.parse(readFileSync(manifest, 'utf8'))), undefined, 2)}\n`);
  await create({ file: to, cwd, gzip: true, portable: true }, ['package']);
}

/**
 * Makes the other libraries peer dependencies. pnpm looks for an ordinary dependency in the registry, even if the
 * project installs it from an archive.
 */
function withPeers(manifest) {
  const dependencies = {};
  const peerDependencies = { ...manifest.peerDependencies };
  for (const [name, range] of Object.entries(manifest.dependencies ?? {}))
    (name.startsWith('@robustmq/') ? peerDependencies : dependencies)[name] = range;
  return { ...manifest, dependencies, peerDependencies };
}

/** The entry points of a package. */
function entriesOf(root, name) {
  const folder = join(root, 'packages', name);
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  return Object.entries(exports).flatMap(([path, target]) => {
    const { '@robustmq/source': source, types } = target;
    if (source === undefined) return [];
    const entry = (stem) => ({
      entry: join(name, path.replace('*', stem)),
      source: join(folder, source.replace('*', stem)),
      types: join(name, types.replace('*', stem).replace('./dist/', '')),
    });
    if (!path.includes('*')) return [entry('')];
    const files = readdirSync(dirname(join(folder, source))).filter((file) => /^[^.]+\.ts$/.test(file));
    return files.map((file) => entry(file.replace(/\.ts$/, '')));
  });
}

/** Imports between packages become relative paths. */
function copyTypes(root, name, { types, foreign }) {
  const dist = join(root, 'packages', name, 'dist');
  if (!existsSync(dist)) throw new Error(`${dist} is missing: run npx pnpm build first`);
  for (const file of readdirSync(dist, { recursive: true })) {
    if (!file.endsWith('.d.ts')) continue;
    const target = join(types, name, file);
    const place = (_, quote, entry) => `${quote}${asImport(relative(dirname(target), join(types, entry)))}.js${quote}`;
    const source = join(dist, file);
    const text = readFileSync(source, 'utf8').replace(/(["'])@robustmq\/([^"']+)\1/g, place);
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, foreign.placed(text.replace(/^\/\/# sourceMappingURL=.*$/m, ''), { source, target }));
  }
}

function writeEntry(types, entry, file) {
  const target = join(types, `${entry}.d.ts`);
  if (target === join(types, file)) return; // it is the file itself
  const from = relative(dirname(target), join(types, file)).replace(/\.d\.ts$/, '.js');
  writeFileSync(target, `export * from '${asImport(from)}';\n`);
}

const asImport = (path) => (path.startsWith('.') ? path : `./${path}`);
