// Builds the Debian package: the artefact in /usr/lib/robustmq, with Node 24 and the clients of the storage backends,
// and the files of packaging/debian.
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { manifest, root, run, writeArtefact } from './artefact.mjs';
import { BUNDLED } from './bundling.mjs';
import { packagesIn, writeThirdParty } from './third-party.mjs';

const SOURCE = join(root, 'packaging/debian');
const ARCHITECTURES = { 'linux-x64': 'amd64', 'linux-arm64': 'arm64' };
const PLATFORM = `${process.platform}-${process.arch}`;
const NODE_MAJOR = 24;
/** Users of the other packages install these with npm, which this package does not require. */
const CLIENTS = ['@aws-sdk/client-s3', 'ioredis', 'pg'];
/** Files of packaging/debian, by the directory in which they are installed. */
const FILES = {
  DEBIAN: ['postinst', 'prerm', 'postrm'],
  'usr/lib/systemd/system': ['robustmq.service', 'robustmq-backup.service', 'robustmq-backup.timer'],
  'usr/share/robustmq': ['robust-server.toml'],
  'usr/share/doc/robustmq': ['copyright'],
};

export const canBuildDeb = () => PLATFORM in ARCHITECTURES && existsSync('/usr/bin/dpkg-deb');

/** Writes the package and its SBOM to `out`, and returns the package's path. `compression` is dpkg-deb's -Z. */
export async function writeDeb(out, compression) {
  if (!canBuildDeb()) throw new Error('A Debian package is built on Linux (x64 or arm64), with dpkg-deb installed.');
  const version = manifest.version.replace('-', '~'); // 1.0.0~rc.1 sorts before 1.0.0
  const name = `robustmq_${version}_${ARCHITECTURES[PLATFORM]}`;
  const stage = mkdtempSync(join(tmpdir(), 'robustmq-deb-'));
  try {
    const home = join(stage, 'usr/lib/robustmq');
    const packages = await writeArtefact(home, { platform: PLATFORM });
    writeThirdParty(home, manifest, [...packages, ...(await bundleClients(home)), copyNode(home)]);
    for (const unused of ['LICENSE', `lib/native/classic-level-${PLATFORM}-musl.node`])
      rmSync(join(home, unused), { force: true });
    writeSystemFiles(stage);
    writeControlFiles(stage, version);
    const deb = join(out, `${name}.deb`);
    execFileSync('dpkg-deb', ['--root-owner-group', `-Z${compression}`, '--build', stage, deb]);
    copyFileSync(join(home, 'sbom.cdx.json'), join(out, `${name}.cdx.json`));
    return deb;
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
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

/** Copies Node into the package, and returns its entry for the SBOM. */
function copyNode(home) {
  const from = findNode();
  const node = join(home, 'lib/node');
  copyFileSync(join(from, 'bin/node'), node);
  const version = execFileSync(node, ['--print', 'process.versions.node'], { encoding: 'utf8' }).trim();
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
function findNode() {
  const running = dirname(dirname(process.execPath));
  const isStatic = !Object.entries(process.config.variables).some(
    ([key, on]) => /^node_shared/.test(key) && on === true,
  );
  if (process.versions.node.startsWith(`${NODE_MAJOR}.`) && isStatic && existsSync(join(running, 'LICENSE')))
    return running;
  const cache = join(homedir(), `.cache/robustmq/node-${NODE_MAJOR}`); // shared with .ci/run
  const installed = join(cache, `node_modules/node/node_modules/node-${PLATFORM}`);
  if (!existsSync(installed)) {
    mkdirSync(cache, { recursive: true });
    run('npm', ['install', '--no-audit', '--no-fund', '--prefix', cache, `node@${NODE_MAJOR}`], cache);
  }
  return installed;
}

function writeSystemFiles(stage) {
  const pathOf = (path) => {
    mkdirSync(dirname(join(stage, path)), { recursive: true });
    return join(stage, path);
  };
  for (const [folder, files] of Object.entries(FILES))
    for (const file of files) copyFileSync(join(SOURCE, file), pathOf(`${folder}/${file}`));
  copyFileSync(join(SOURCE, 'lintian-overrides'), pathOf('usr/share/lintian/overrides/robustmq'));
  for (const command of readdirSync(join(stage, 'usr/lib/robustmq/bin')))
    symlinkSync(`../lib/robustmq/bin/${command}`, pathOf(`usr/bin/${command}`));
  for (const document of ['README.md', 'CHANGELOG.md', 'THIRD-PARTY-NOTICES.txt', 'docs', 'packaging'])
    symlinkSync(`../../../lib/robustmq/${document}`, pathOf(`usr/share/doc/robustmq/${document}`));
}

function writeControlFiles(stage, version) {
  const shell = (command) => execFileSync('sh', ['-ec', command], { cwd: stage, encoding: 'utf8' });
  const control = readFileSync(join(SOURCE, 'control'), 'utf8')
    .replace('@VERSION@', version)
    .replace('@ARCHITECTURE@', ARCHITECTURES[PLATFORM])
    .replace('@SIZE@', shell('du -sk usr | cut -f1').trim());
  writeFileSync(join(stage, 'DEBIAN/control'), control);
  const signature = `${/^Maintainer: (.*)/m.exec(control)[1]}  ${new Date().toUTCString().replace('GMT', '+0000')}`;
  const changelog = `robustmq (${version}) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- ${signature}\n`;
  writeFileSync(join(stage, 'usr/share/doc/robustmq/changelog.gz'), gzipSync(changelog, { level: 9 }));
  shell('find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum > DEBIAN/md5sums');
  shell('chmod -R u=rwX,go=rX . && chmod 644 usr/lib/robustmq/lib/native/*'); // whatever the umask is
  for (const script of FILES.DEBIAN) chmodSync(join(stage, 'DEBIAN', script), 0o755);
}
