// Bundles library entry points as ES modules that an application can bundle again, and as CommonJS.
//
// Node loads the ES modules for both import and require(), through the export condition `module-sync`, so a process has
// one copy of each class. The CommonJS files are for loaders that cannot require() an ES module, such as Jest's.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { build, transform } from 'esbuild';
import { BUNDLED } from './bundling.mjs';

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
 * Writes the ES modules to `modules`, if that is set, and the CommonJS files to `commonjs`. `options` are for esbuild.
 * Returns the paths of the bundled source files.
 */
export async function writeBundles({ modules, commonjs }, options) {
  const { outputFiles, metafile } = await build({
    ...BUNDLED,
    banner: {},
    define: { ...BUNDLED.define, 'import.meta.url': '__bundleUrl' },
    outdir: commonjs,
    splitting: true,
    chunkNames: 'shared/[name]-[hash]',
    metafile: true,
    write: false,
    ...options,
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
    if (modules !== undefined) write(join(modules, relative(commonjs, path)), prelude(MODULE_PRELUDE) + text);
    write(path, `'use strict';\n${prelude(COMMONJS_PRELUDE)}${(await transform(text, toCommonJs)).code}`);
  }
  markAsCommonJs(commonjs);
  return Object.keys(metafile.inputs);
}

export function markAsCommonJs(folder) {
  write(join(folder, 'package.json'), '{ "type": "commonjs" }\n');
}

function write(file, text) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
