// Packs each library as an archive of its own. Besides what `pnpm pack` includes, an archive has commonjs/ and the
// manual. If the library imports one of INLINED, it also has bundled/, which bundlers select.
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { promisify } from 'node:util';
import { create, extract } from 'tar';
import { repairLinks } from './archive-links.mjs';
import { PACKAGES } from './libraries.mjs';
import { writeBundles } from './library-bundles.mjs';
import { invocation } from './run.mjs';
import { packagesIn, writeThirdParty } from './third-party.mjs';

/** Jest cannot require() the first three. `ws` and the dependencies of `aedes` fail in an ES module bundle. */
const INLINED = ['aedes', 'jose', '@noble/hashes', 'ws'];

/** Needs the built packages. */
export async function packLibraries(root, folder) {
  mkdirSync(folder, { recursive: true });
  // Archives of another version would conflict in `npm install *.tgz`.
  for (const file of readdirSync(folder)) if (/^robustmq-.*\.tgz$/.test(file)) rmSync(join(folder, file));
  const stage = mkdtempSync(join(tmpdir(), 'robustmq-libraries-'));
  try {
    // pnpm replaces the workspace: and catalog: ranges, as it does when publishing.
    const pack = [...PACKAGES.map((name) => `--filter=@robustmq/${name}`), 'pack', '--pack-destination', stage];
    await promisify(execFile)(...invocation('pnpm', pack, { cwd: root }));
    for (const file of readdirSync(stage)) {
      const cwd = mkdtempSync(join(stage, 'unpacked-'));
      extract({ file: join(stage, file), cwd, sync: true });
      await complete(root, join(cwd, 'package'));
      await create({ file: join(folder, file), cwd, gzip: true, portable: true }, ['package']);
    }
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

async function complete(root, folder) {
  const { files: _files, ...manifest } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const home = manifest.name.replace('@robustmq', 'packages');
  const entries = Object.entries(manifest.exports).filter(([, target]) => target.default !== undefined);
  const imported = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
  const isInlining = imported.some((name) => INLINED.includes(name));
  const inputs = await writeBundles(
    { commonjs: join(folder, 'commonjs'), modules: isInlining ? join(folder, 'bundled') : undefined },
    {
      entryPoints: [...new Set(entries.map(([, target]) => join(root, home, target.default)))],
      outbase: join(root, home, 'dist'),
      external: imported.filter((name) => !INLINED.includes(name)),
    },
  );
  if (isInlining) writeThirdParty(folder, manifest, packagesIn(inputs));
  copyOnly('.ts', join(folder, 'dist'), join(folder, 'commonjs'));
  copyOnly('.md', join(root, 'docs'), join(folder, 'docs'));
  repairLinks(folder, home);
  const published = { ...manifest, ...dependenciesOf(manifest), ...resolutionOf(entries, { isInlining }) };
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(published, undefined, 2)}\n`);
}

function copyOnly(extension, from, to) {
  cpSync(from, to, { recursive: true, filter: (path) => ['', extension].includes(extname(path)) });
}

/** `types` and `typesVersions` are for TypeScript's `"module": "commonjs"`, which ignores `exports`. */
function resolutionOf(entries, { isInlining }) {
  const exports = { './package.json': './package.json' };
  const subpaths = {};
  for (const [path, { types, default: file }] of entries) {
    const inFolder = (name, built) => built.replace('./dist/', `./${name}/`);
    const module = isInlining ? inFolder('bundled', file) : file;
    exports[path] = {
      types: { require: inFolder('commonjs', types), default: types },
      module,
      'module-sync': file,
      require: inFolder('commonjs', file),
      default: file,
    };
    if (path !== '.') subpaths[path.slice(2)] = [types];
  }
  return { exports, types: exports['.']?.types.default, typesVersions: { '*': subpaths } };
}

/**
 * Makes the other libraries peer dependencies. pnpm looks for an ordinary dependency in the registry, even if the
 * project installs it from an archive.
 */
function dependenciesOf(manifest) {
  const dependencies = {};
  const peerDependencies = { ...manifest.peerDependencies };
  for (const [name, range] of Object.entries(manifest.dependencies ?? {}))
    (name.startsWith('@robustmq/') ? peerDependencies : dependencies)[name] = range;
  return { dependencies, peerDependencies };
}
