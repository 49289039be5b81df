// Bundles the sources of all packages for the tests. Otherwise Jest links about 500 modules for every test file, which
// takes longer than most tests. test-runtime.mjs loads the bundle.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
export const BUNDLE = join(root, 'node_modules/.cache/tested-sources/sources.cjs');

/** CommonJS packages that tests and sources must share one instance of, as [dependent package, name]. */
const SHARED = [['packages/node-runtime', '@grpc/grpc-js']];

/**
 * Loaded by Jest instead: native addons, packages that locate files relative to themselves, and rarely used clients.
 */
const LEFT_OUT = /^(@aws-sdk\/client-s3|@matrixai\/quic|classic-level|fast-check|ioredis|pg|pino|pino-pretty)$/;

/** Returns the path of the bundle, and rebuilds it if a source has changed. */
export async function testedSources() {
  const sources = readdirSync(join(root, 'packages')).flatMap((name) => sourcesIn(`packages/${name}/src`));
  const hash = createHash('sha1');
  for (const path of [...sources, 'pnpm-lock.yaml', 'scripts/tested-sources.mjs'])
    hash.update(`${path}\0`).update(readFileSync(join(root, path)));
  const made = hash.digest('hex');
  const known = `${BUNDLE}.sha1`;
  if (!existsSync(known) || readFileSync(known, 'utf8') !== made) {
    await bundle(sources);
    write(known, made);
  }
  return BUNDLE;
}

function sourcesIn(folder) {
  if (!existsSync(join(root, folder))) return [];
  const names = readdirSync(join(root, folder), { recursive: true }).sort();
  const sources = names.filter((name) => /(?<!\.test|\.d)\.ts$/.test(name));
  return sources.map((name) => `${folder}/${name.replaceAll(sep, '/')}`);
}

/** The bundle exports one function per module, which evaluates the module and its imports on the first call. */
async function bundle(sources) {
  const { build } = await import('esbuild');
  const shared = SHARED.map(([from, name]) => createRequire(join(root, from, 'package.json')).resolve(name));
  const modules = [...sources, ...shared.map((path) => relative(root, path).replaceAll(sep, '/'))];
  const getters = modules.map((path) => `${JSON.stringify(path)}: () => require('./${path}'),`);
  const { outputFiles } = await build({
    stdin: { contents: `module.exports = {\n${getters.join('\n')}\n};`, resolveDir: root },
    outfile: BUNDLE,
    write: false,
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20.19',
    conditions: ['@robustmq/source'],
    define: { 'import.meta.url': '__bundleUrl' },
    banner: { js: "const __bundleUrl = require('node:url').pathToFileURL(__filename).href;" },
    sourcemap: 'linked',
    sourcesContent: false,
    legalComments: 'none',
    logLevel: 'warning',
    plugins: [leftOut],
  });
  for (const { path, contents } of outputFiles) write(path, contents);
}

/** External packages are resolved to paths, because a package cannot import another package's dependencies. */
const leftOut = {
  name: 'left-out',
  setup(builder) {
    builder.onResolve({ filter: /^@jest\/globals$/ }, ({ path }) => ({ path, external: true }));
    builder.onResolve({ filter: LEFT_OUT }, async ({ path, resolveDir, kind, pluginData }) => {
      if (pluginData === leftOut) return undefined;
      // The bundle is CommonJS, so a static import becomes a call of require().
      const loadedAs = kind === 'import-statement' ? 'require-call' : kind;
      const found = await builder.resolve(path, { resolveDir, kind: loadedAs, pluginData: leftOut });
      return { path: found.path || path, external: true };
    });
  },
};

/** Writes atomically, because the tests of another package may read the file concurrently. */
function write(path, contents) {
  mkdirSync(dirname(path), { recursive: true });
  const unfinished = `${path}.${process.pid}`;
  writeFileSync(unfinished, contents);
  renameSync(unfinished, path);
}
