// The LevelDB addon, which is the only native code in the packages.
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/** The addon of classic-level for each supported platform. N-API: one file serves every Node from 20 on. */
const PREBUILDS = {
  'linux-x64': 'linux-x64/classic-level.node',
  'linux-x64-musl': 'linux-x64/classic-level.musl.node',
  'linux-arm64': 'linux-arm64/classic-level.armv8.node',
  'linux-arm': 'linux-arm/classic-level.armv7.node',
  'darwin-x64': 'darwin-x64+arm64/classic-level.node',
  'darwin-arm64': 'darwin-x64+arm64/classic-level.node',
  'win32-x64': 'win32-x64/classic-level.node',
};

/** The file of classic-level that loads its addon. */
export const ADDON_LOADER = /classic-level[\\/]binding\.js$/;

/**
 * Returns a statement that never runs, but names the addons for tools that deploy only the files that code refers to.
 * @vercel/nft and Turbopack both follow `join(__dirname, …)`, and read an unknown part as a wildcard. The file must
 * import `join` as `__join`.
 */
export const referenceForTracers = (folder) =>
  `if (globalThis.__neverSet) globalThis.__neverSet(__join(__dirname, '${folder}/classic-level-' + globalThis.__neverSet + '.node'));\n`;

export function copyAddons(folder) {
  const fromAdapter = createRequire(new URL('../packages/storage-adapter/package.json', import.meta.url));
  const level = createRequire(fromAdapter.resolve('level'));
  const prebuilds = join(dirname(level.resolve('classic-level')), 'prebuilds');
  mkdirSync(folder, { recursive: true });
  for (const [platform, file] of Object.entries(PREBUILDS))
    copyFileSync(join(prebuilds, file), join(folder, `classic-level-${platform}.node`));
}

/**
 * An esbuild plugin that loads the addon from a directory next to the bundle. If that fails, the first use throws
 * instead of the import, so that a program without storage runs anywhere.
 */
export const nativeIn = (folder, { isServer = false } = {}) => ({
  name: 'native-beside',
  setup(bundler) {
    bundler.onLoad({ filter: ADDON_LOADER }, () => ({ loader: 'js', contents: loaderFor(folder, isServer) }));
    if (isServer) bundler.onLoad({ filter: /classic-level[\\/]index\.js$/ }, passLocationToAddon);
  },
});

function passLocationToAddon({ path }) {
  const source = readFileSync(path, 'utf8');
  const contents = source.replace('binding.db_init()', 'binding.db_init(location)');
  if (contents === source) throw new Error(`${path} does not call db_init(): adapt scripts/native-addons.mjs`);
  return { contents };
}

const SERVER_ADVICE = 'Unpack the whole archive, including lib/native, or use the single executable';
const LIBRARY_ADVICE =
  'Deploy the package with its lib/native directory. If you bundle your application, make robustmq external ' +
  '(serverExternalPackages in Next.js), and put it in node_modules beside the bundle';

const loaderFor = (folder, isServer) => `
  const fs = require('node:fs');
  const path = require('node:path');
  const supported = ${JSON.stringify(Object.keys(PREBUILDS))};
  function usesMusl() {
    try {
      // The dynamic loader is named at the start of the executable.
      const start = Buffer.alloc(4096);
      const fd = fs.openSync(process.execPath);
      fs.readSync(fd, start);
      fs.closeSync(fd);
      if (start.includes('/ld-musl-')) return true;
    } catch {}
    return fs.existsSync('/etc/alpine-release');
  }
  const platform = process.platform + '-' + process.arch + (process.platform === 'linux' && usesMusl() ? '-musl' : '');
  const file = path.join(__dirname, '${folder}', 'classic-level-' + platform + '.node');
  const failure = (advice, cause) =>
    Object.assign(new Error('the LevelDB native module cannot be loaded on ' + platform + ': ' + advice), { code: 'NATIVE_BINDING', cause });
  // The executable may have to unpack the addon into the data directory, which the first database reveals.
  const loadEmbedded = ${isServer} && globalThis[Symbol.for('robustmq.loadAddon')];
  if (loadEmbedded) module.exports.db_init = (location) => {
    try {
      loadEmbedded(module, location);
    } catch (cause) {
      throw failure(cause.message);
    }
    return module.exports.db_init();
  };
  else try {
    process.dlopen(module, file);
  } catch (cause) {
    const advice = supported.includes(platform)
      ? cause.message.split('\\n')[0].trim() + '. ${isServer ? SERVER_ADVICE : LIBRARY_ADVICE}'
      : 'this platform is not supported. The supported platforms are ' + supported.join(', ');
    const refuse = () => {
      throw failure(advice, cause);
    };
    module.exports = new Proxy({}, { get: () => refuse });
  }`;
