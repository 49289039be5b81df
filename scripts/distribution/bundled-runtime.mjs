// What the executable, the Debian package and the self-contained archive include, so that they need
// neither Node nor npm.
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { BUNDLED } from '../bundling.mjs';
import { root, run } from '../run.mjs';
import { packagesIn } from '../third-party.mjs';

export const THIS_PLATFORM = `${process.platform}-${process.arch}`;
/** The version of the bundled Node, and the SHA-256 of `bin/node` by platform. */
const NODE = JSON.parse(readFileSync(new URL('../bundled-node.json', import.meta.url), 'utf8'));
export const RUNTIME_PLATFORMS = Object.keys(NODE.sha256);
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
  const from = findNode(platform);
  const { version } = NODE;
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

/** Returns the directory of the pinned Node: the running one if it matches, otherwise the one from npm. */
export function findNode(platform) {
  const isPinned = (folder) =>
    ['LICENSE', 'bin/node'].every((file) => existsSync(join(folder, file))) &&
    createHash('sha256')
      .update(readFileSync(join(folder, 'bin/node')))
      .digest('hex') === NODE.sha256[platform];
  const major = Number.parseInt(NODE.version, 10);
  const cache = join(homedir(), `.cache/robustmq/runtime-${platform}-${major}`); // shared with .ci/run
  const cached = join(cache, `node_modules/node-${platform}`);
  const found = [cached, dirname(dirname(process.execPath))].find(isPinned);
  if (found !== undefined) return found;
  rmSync(cache, { recursive: true, force: true });
  mkdirSync(cache, { recursive: true });
  // Without --force, npm refuses a package for another platform.
  const flags = ['--force', '--ignore-scripts', '--loglevel=error', '--no-audit', '--no-fund', '--prefix', cache];
  run('npm', ['install', ...flags, `node-${platform}@${NODE.version}`], cache);
  if (isPinned(cached)) return cached;
  throw new Error(
    `${cached}/bin/node does not have the checksum in scripts/bundled-node.json, so it was not packaged. ` +
      `Run the build with Node ${NODE.version} from https://nodejs.org, or check your npm registry.`,
  );
}
