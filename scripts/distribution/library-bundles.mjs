// Bundles library entry points as ES modules that an application can bundle again, and as CommonJS.
//
// Node loads the ES modules for both import and require(), through the export condition `module-sync`, so a process has
// one copy of each class. The CommonJS files are for loaders that cannot require() an ES module, such as Jest's.
import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import { build, transform } from 'esbuild';
import { BUNDLED, builtinWrapper } from '../bundling.mjs';
import { ADDON_LOADER, nativeIn, referenceForTracers } from '../native-addons.mjs';
import { mergedStdx } from './merged-stdx.mjs';

/** webpack replaces a call of an imported createRequire(), and esbuild leaves import.meta empty in CommonJS output. */
const MODULE_PRELUDE = `const __url = process.getBuiltinModule('node:url');
const __bundleUrl = import.meta.url ?? __url.pathToFileURL(__filename).href;
const require = process.getBuiltinModule('node:module').createRequire(__bundleUrl);
const __bundleFile = __url.fileURLToPath(__bundleUrl);
const __bundleFolder = process.getBuiltinModule('node:path').dirname(__bundleFile);
`;
const COMMONJS_PRELUDE = `const __bundleUrl = require('node:url').pathToFileURL(__filename).href;
const __bundleFile = __filename;
const __bundleFolder = __dirname;
`;
const NEEDS_PRELUDE = /\b(typeof require|__bundle(Url|File|Folder))\b/;

/**
 * Importing these modules of Node evaluates their getters, which load `fetch`, the root certificates and Web Crypto. So
 * they are required instead. Each importer gets a copy of the wrapper, because a shared one would be a further file.
 */
const withoutGetters = {
  name: 'without-getters',
  setup(bundler) {
    bundler.onResolve({ filter: /^node:(http|tls|crypto)$/ }, ({ path, kind, importer }) =>
      kind === 'import-statement'
        ? { path: path.replace('node:', ''), namespace: 'builtin', suffix: `?${basename(importer)}` }
        : undefined,
    );
    bundler.onLoad({ filter: /./, namespace: 'builtin' }, builtinWrapper);
  },
};

/**
 * Writes the ES modules to `modules` and the CommonJS files to `commonjs`; either is optional. `native` is the folder of the
 * LevelDB addons, relative to a shared file, if they are not a dependency. `options` are for esbuild. Returns the paths of the bundled source files.
 */
export async function writeBundles({ modules, commonjs, native }, options) {
  const outdir = modules ?? commonjs;
  const { outputFiles, metafile } = await build({
    ...BUNDLED,
    banner: {},
    define: { ...BUNDLED.define, 'import.meta.url': '__bundleUrl' },
    outdir,
    splitting: true,
    chunkNames: 'shared/[name]-[hash]',
    metafile: true,
    write: false,
    ...options,
    plugins: [withoutGetters, mergedStdx, ...(native ? [nativeIn(native)] : []), ...(options.plugins ?? [])],
  });
  const { target, lineLimit } = BUNDLED;
  // This second copy is minified further. Its stack traces still have the names of functions.
  const toCommonJs = {
    format: 'cjs',
    supported: { 'dynamic-import': false },
    target,
    lineLimit,
    minify: true,
    keepNames: true,
  };
  for (const { path, text } of outputFiles) {
    const prelude = (code) => (NEEDS_PRELUDE.test(text) ? code : '');
    const file = relative(outdir, path);
    const { inputs } = metafile.outputs[relative('.', path).replaceAll(sep, '/')];
    const loadsAddon = native !== undefined && Object.keys(inputs).some((input) => ADDON_LOADER.test(input));
    const reference = (declaration) => (loadsAddon ? `${declaration}\n${referenceForTracers(native)}` : '');
    if (modules !== undefined)
      write(
        join(modules, file),
        prelude(MODULE_PRELUDE) + text + reference("import { join as __join } from 'node:path';"),
      );
    if (commonjs === undefined) continue;
    const { code } = await transform(text, toCommonJs);
    write(
      join(commonjs, file),
      `'use strict';\n${prelude(COMMONJS_PRELUDE)}${code}${reference("const { join: __join } = require('node:path');")}`,
    );
  }
  if (commonjs !== undefined) markAsCommonJs(commonjs);
  return Object.keys(metafile.inputs);
}

export function markAsCommonJs(folder) {
  write(join(folder, 'package.json'), '{ "type": "commonjs" }\n');
}

export function write(file, text) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
