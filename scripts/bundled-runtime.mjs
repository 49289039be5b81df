// What the Debian package and the self-contained archive include, so that they need neither Node nor npm.
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { BUNDLED } from './bundling.mjs';
import { root, run } from './run.mjs';
import { packagesIn } from './third-party.mjs';

export const THIS_PLATFORM = `${process.platform}-${process.arch}`;
export const RUNTIME_PLATFORMS = ['linux-x64', 'linux-arm64'];
const NODE_MAJOR = 24;
/** Users of the other packages install these with npm. */
const CLIENTS = ['@aws-sdk/client-s3', 'ioredis', 'pg'];

/** Adds Node and the clients of the storage backends to an artefact, and returns their entries for the SBOM. */
export async function addRuntime(home, platform) {
  rmSync(join(home, `lib/native/classic-level-${platform}-musl.node`), { force: true }); // this Node needs glibc
  return [...(await bundleClients(home)), copyNode(home, platform)];
}

/** Bundles each client into node_modules. Returns the npm packages that they consist of. */
async function bundleClients(home) {
  const resolveDir = join(root, 'packages/storage-adapter');
  const require = createRequire(join(resolveDir, 'package.json'));
  const inputs = [];
  for (const name of CLIENTS) {
    const folder = join(home, 'node_modules', name);
    // `export *` would lose the names of a CommonJS package.
    const names = Object.keys(require(name)).filter((key) => key !== 'default');
    const { metafile } = await build({
      ...BUNDLED,
      mainFields: ['main'],
      stdin: { contents: `export const { ${names.join(', ')} } = require('${name}');`, resolveDir },
      external: ['pg-native'],
      outfile: join(folder, 'index.mjs'),
      metafile: true,
    });
    const packages = packagesIn(Object.keys(metafile.inputs));
    const { version } = packages.find((one) => one.name === name);
    writeFileSync(join(folder, 'package.json'), `${JSON.stringify({ name, version, exports: './index.mjs' })}\n`);
    inputs.push(...packages);
  }
  return inputs;
}

function copyNode(home, platform) {
  const { folder: from, version } = findNode(platform);
  copyFileSync(join(from, 'bin/node'), join(home, 'lib/node'));
  return {
    type: 'platform',
    name: 'node',
    version,
    license: 'MIT',
    purl: `pkg:generic/node@${version}`,
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
    notice: readFileSync(join(from, 'LICENSE'), 'utf8'),
  };
}

/** Returns a self-contained Node distribution: the running one if it qualifies, otherwise the one from npm. */
function findNode(platform) {
  const running = dirname(dirname(process.execPath));
  const isStatic = !Object.entries(process.config.variables).some(
    ([key, on]) => /^node_shared/.test(key) && on === true,
  );
  const { node: version } = process.versions;
  if (
    platform === THIS_PLATFORM &&
    version.startsWith(`${NODE_MAJOR}.`) &&
    isStatic &&
    existsSync(join(running, 'LICENSE'))
  )
    return { folder: running, version };
  const cache = join(homedir(), `.cache/robustmq/runtime-${platform}-${NODE_MAJOR}`); // shared with .ci/run
  const folder = join(cache, `node_modules/node-${platform}`);
  if (!existsSync(folder)) {
    mkdirSync(cache, { recursive: true });
    // Without --force, npm refuses a package for another platform.
    const flags = ['--force', '--loglevel=error', '--no-audit', '--no-fund', '--prefix', cache];
    run('npm', ['install', ...flags, `node-${platform}@${NODE_MAJOR}`], cache);
  }
  return { folder, version: JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')).version.replace(/^v/, '') };
}
