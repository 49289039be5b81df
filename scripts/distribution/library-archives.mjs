// Packs each library as an archive of its own. Node takes longer to find and link a small module than to compile it, so
// the code is bundled: dist/ for Node, commonjs/ for Jest and, if the library imports one of INLINED_FOR_TOOLS, bundled/
// for bundlers. Entry points share chunks, and the other libraries stay external, so a process has one copy of each class.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { create, extract } from 'tar';
import { invocation } from '../run.mjs';
import { packagesIn, writeThirdParty } from '../third-party.mjs';
import { completeManual } from './archive-links.mjs';
import { PACKAGES, reachableTypes } from './libraries.mjs';
import { write, writeBundles } from './library-bundles.mjs';

/** Large packages of which little is used, and whose objects never reach an application. */
const INLINED = ['@bufbuild/protobuf', '@exodus/bytes', '@noble/hashes', 'lru-cache', 'ws'];
/** Jest cannot require() these, and the dependencies of `aedes` fail in an ES module bundle. */
const INLINED_FOR_TOOLS = ['aedes', 'jose'];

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
      extract({ file: join(stage, file), cwd, sync: true, filter: (path) => !/^package\/(dist|src)\//.test(path) });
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
  const isInlining = imported.some((name) => INLINED_FOR_TOOLS.includes(name));
  const built = join(root, home, 'dist');
  const entryPoints = Object.fromEntries(
    entries.map(([, { default: file }]) => [file.replace(/^\.\/dist\/|\.js$/g, ''), join(root, home, file)]),
  );
  const bundle = (folders, inlined) =>
    writeBundles(folders, {
      entryPoints,
      external: imported.filter((name) => !inlined.includes(name)),
    });
  await bundle({ modules: join(folder, 'dist') }, INLINED);
  const forTools = { commonjs: join(folder, 'commonjs'), modules: isInlining ? join(folder, 'bundled') : undefined };
  const thirdParty = packagesIn(await bundle(forTools, [...INLINED, ...INLINED_FOR_TOOLS]));
  if (thirdParty.length > 0) writeThirdParty(folder, manifest, thirdParty);

  const declarations = [];
  for (const file of reachableTypes(entries.map(([, target]) => join(root, home, target.types)))) {
    const text = readFileSync(file, 'utf8').replace(/^\/\/# sourceMappingURL=.*$/m, '');
    for (const copy of ['dist', 'commonjs']) write(join(folder, copy, relative(built, file)), text);
    declarations.push(text);
  }
  completeManual(folder, { root, home, includes: (path) => path.startsWith('docs/') || path === `${home}/DESIGN.md` });
  const dependencies = dependenciesOf(manifest, declarations.join('\n'));
  const published = { ...manifest, ...dependencies, ...resolutionOf(entries, { isInlining }) };
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(published, undefined, 2)}\n`);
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
 * project installs it from an archive. An inlined package remains a dependency only if the declarations import it.
 */
function dependenciesOf(manifest, declarations) {
  const dependencies = {};
  const peerDependencies = { ...manifest.peerDependencies };
  for (const [name, range] of Object.entries(manifest.dependencies ?? {}))
    if (name.startsWith('@robustmq/')) peerDependencies[name] = range;
    else if (!INLINED.includes(name) || new RegExp(`(from |import\\()["']${name}["'/]`).test(declarations))
      dependencies[name] = range;
  return { dependencies, peerDependencies };
}
