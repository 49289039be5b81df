// What all bundles have in common.

/** CommonJS packages inside an ESM bundle still ask for require, __filename and __dirname. */
const banner = [
  "import { createRequire as __createRequire } from 'node:module';",
  "import { fileURLToPath as __fileURLToPath, pathToFileURL as __pathToFileURL } from 'node:url';",
  // A program that bundles this as CommonJS has no import.meta.
  'const __bundleUrl = import.meta.url ?? __pathToFileURL(__filename).href;',
  'const require = __createRequire(__bundleUrl);',
  'const __bundleFile = __fileURLToPath(__bundleUrl);',
  "const __bundleFolder = __fileURLToPath(new URL('.', __bundleUrl));",
].join('\n');

/** Options of esbuild. */
export const BUNDLED = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node20.19',
  conditions: ['@robustmq/source'],
  mainFields: ['module', 'main'],
  banner: { js: banner },
  define: { __filename: '__bundleFile', __dirname: '__bundleFolder' },
  // Names stay, and lines are short: a stack trace of the artefact can be read.
  minifySyntax: true,
  minifyWhitespace: true,
  lineLimit: 160,
  legalComments: 'none',
  /** The package is a copy of the streams of Node, for browsers and old versions. */
  alias: { 'readable-stream': 'node:stream' },
  external: [
    // Clients of external engines, and QUIC: who configures one installs it beside the program (docs/backends.md).
    ...['@aws-sdk/client-s3', '@matrixai/quic', 'ioredis', 'pg'],
    // Only channelz and ORCA of gRPC load it, which nothing here uses.
    '@grpc/proto-loader',
  ],
  logLevel: 'warning',
};

/**
 * The library that lays out help texts measures the width of emoji with tables of ICU, which take 15 ms of each start to
 * load. Our help has letters that fill one column.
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

/**
 * Loads the addon of classic-level from a folder beside the bundle. A missing or foreign one must not end the program
 * while it is being loaded, far from anybody who could explain it: the first use throws instead.
 */
export const nativeIn = (folder) => ({
  name: 'native-beside',
  setup(bundler) {
    bundler.onLoad({ filter: /classic-level[\\/]binding\.js$/ }, () => ({ loader: 'js', contents: loaderFor(folder) }));
  },
});

const loaderFor = (folder) => `
  const fs = require('node:fs');
  const path = require('node:path');
  const musl = process.platform === 'linux' && fs.existsSync('/etc/alpine-release') ? '-musl' : '';
  const file = path.join(__dirname, '${folder}', 'classic-level-' + process.platform + '-' + process.arch + musl + '.node');
  try {
    process.dlopen(module, file);
  } catch (cause) {
    const refuse = () => {
      throw Object.assign(new Error('the native part of the level database cannot be loaded from ' + file + ', which lies in the package: install it again, or leave it out of your bundle'), { code: 'NATIVE_BINDING', cause });
    };
    module.exports = new Proxy({}, { get: () => refuse });
  }`;
