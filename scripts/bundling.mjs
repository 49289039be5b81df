// Build options and plugins shared by all bundles.
import { createRequire, isBuiltin } from 'node:module';

/** CommonJS packages in an ESM bundle still need require, __filename and __dirname. */
const banner = [
  "import { createRequire as __createRequire } from 'node:module';",
  "import { fileURLToPath as __fileURLToPath, pathToFileURL as __pathToFileURL } from 'node:url';",
  // import.meta is missing if an application bundles this as CommonJS.
  'const __bundleUrl = import.meta.url ?? __pathToFileURL(__filename).href;',
  'const require = __createRequire(__bundleUrl);',
  'const __bundleFile = __fileURLToPath(__bundleUrl);',
  "const __bundleFolder = __fileURLToPath(new URL('.', __bundleUrl));",
].join('\n');

/** The esbuild options. */
export const BUNDLED = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  conditions: ['@robustmq/source'],
  mainFields: ['module', 'main'],
  banner: { js: banner },
  define: { __filename: '__bundleFile', __dirname: '__bundleFolder' },
  // Identifiers are preserved and lines are short, so that stack traces of the bundle are readable.
  minifySyntax: true,
  minifyWhitespace: true,
  lineLimit: 160,
  legalComments: 'none',
  /** This package is a copy of Node's streams for browsers and old Node versions. */
  alias: { 'readable-stream': 'node:stream' },
  external: [
    // Optional dependencies for external storage and QUIC. Users install them next to the server (docs/backends.md).
    '@aws-sdk/client-s3',
    '@matrixai/quic',
    'ioredis',
    'pg',
    // Loaded only by gRPC's channelz and ORCA, which are not used.
    '@grpc/proto-loader',
  ],
  logLevel: 'warning',
};

/**
 * The options of a bundle that also runs as a script, in launcher-command.mjs. A script has no import.meta and no import(),
 * so only the banner may use them. Pass the output through withoutImportCalls().
 */
export const AS_SCRIPT = {
  banner: { js: `${banner}\nconst __bundleImport = (id) => import(id);` },
  // yargs resolves a module only for a feature that is not used.
  define: { 'import.meta.url': '__bundleUrl', 'import.meta.resolve': 'undefined' },
};

/** Makes the remaining calls of import(), which are those of external modules and plug-ins, go through the banner. */
export function withoutImportCalls(bundle) {
  const text = bundle.replace(/(?<![.#\w$])import\((?=\s*("|pathToFileURL\d*\())/g, '__bundleImport(');
  // The exceptions are the banner, and a script in a string.
  const left = /(?<![.#\w$])import\((?!id\);\n|process\.argv\[1]).{0,40}/s.exec(text.replaceAll('\\\n', ''));
  if (left) throw new Error(`a command could not run ${left[0]}: adapt withoutImportCalls() in scripts/bundling.mjs`);
  return text;
}

/**
 * Loads each module of Node when the first file that imports it runs. A static import would load all of them before
 * every command, and evaluate their getters: those of `node:http` load the whole of `fetch`.
 */
export const lazyBuiltins = {
  name: 'lazy-builtins',
  setup(bundler) {
    bundler.onResolve({ filter: /^(node:)?[a-z][\w/]*$/ }, ({ path, kind }) =>
      isBuiltin(path) && kind === 'import-statement'
        ? { path: path.replace(/^node:/, ''), namespace: 'builtin' }
        : undefined,
    );
    bundler.onLoad({ filter: /./, namespace: 'builtin' }, builtinWrapper);
  },
};

/** Returns an ES module that requires a module of Node. esbuild drops the pure calls whose names nobody imports. */
export function builtinWrapper({ path }) {
  const names = Object.keys(createRequire(import.meta.url)(`node:${path}`));
  const contents = `
    const builtin = require('node:${path}');
    const member = (name) => builtin[name];
    export default builtin;
    ${names.map((name) => `export const ${name} = /* @__PURE__ */ member('${name}');`).join('\n')}`;
  return { loader: 'js', contents };
}

/**
 * The help layout library measures emoji widths with ICU tables, which add 15 ms to every startup. This plugin avoids
 * them, because our help texts contain only single-column characters.
 */
export const lettersOfOneColumn = {
  name: 'letters-of-one-column',
  setup(bundler) {
    const contents = `
      import { stripVTControlCharacters } from 'node:util';
      export default (text) => stripVTControlCharacters(text).length;`;
    bundler.onLoad({ filter: /[\\/]string-width[\\/]index\.js$/ }, () => ({ loader: 'js', contents }));
  },
};
