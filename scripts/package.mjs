#!/usr/bin/env node
// Builds the packages into dist/ or --out DIRECTORY:
//   robustmq-<version>-<os>-<arch>.tar.gz   unpack it, and run bin/robust-server; also .tar.xz, if xz is installed
//   robustmq-<version>.tgz                  for npm install; the same files, with the native addon of every platform
//   robustmq-<version>.cdx.json             the SBOM of both
//   robustmq-chart-<version>.tgz            the Helm chart
//   libraries/*.tgz                         for programs that import @robustmq/…
// `--executable` adds robust-server-<version>-linux-<arch>, a single file that includes Node.
// `--self-contained` adds robustmq-<version>-<os>-<arch>-self-contained.tar.xz, which includes Node.
// `--deb` adds a Debian package for this machine's architecture and its SBOM; `--compression` is passed to dpkg-deb.
// `--platform linux-arm64` builds the archives and the executable for another platform.
// `--built` uses the existing build output.
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { create } from 'tar';
import { buildWorkspace, nativesOf, writeArtefact } from './distribution/artefact.mjs';
import { RUNTIME_PLATFORMS, THIS_PLATFORM } from './distribution/bundled-runtime.mjs';
import { writeDeb } from './distribution/debian.mjs';
import { writeExecutable } from './distribution/executable.mjs';
import { packLibraries } from './distribution/library-archives.mjs';
import { writeSelfContained } from './distribution/self-contained.mjs';
import { manifest, root, run } from './run.mjs';

const { values: options } = parseArgs({
  options: {
    platform: { type: 'string', default: THIS_PLATFORM },
    built: { type: 'boolean', default: false },
    executable: { type: 'boolean', default: false },
    deb: { type: 'boolean', default: false },
    'self-contained': { type: 'boolean', default: false },
    compression: { type: 'string', default: 'xz' },
    out: { type: 'string', default: join(root, 'dist') },
  },
});
if ((options.executable || options['self-contained']) && !RUNTIME_PLATFORMS.includes(options.platform)) {
  console.error(
    `There is no executable or self-contained archive for ${options.platform}. Use --platform ${RUNTIME_PLATFORMS.join(' or ')}`,
  );
  process.exit(64);
}
if (options.executable && !RUNTIME_PLATFORMS.includes(THIS_PLATFORM)) {
  console.error(`The executable can be built only on ${RUNTIME_PLATFORMS.join(' or ')}, for example in a container`);
  process.exit(64);
}
if (!options.built) buildWorkspace();
if (nativesOf(options.platform).length === 0) {
  console.error(
    `There is no native addon for ${options.platform}. Choose a platform from apps/robust-server/dist/native`,
  );
  process.exit(64);
}
const { version } = manifest;
mkdirSync(options.out, { recursive: true });
const stage = mkdtempSync(join(options.out, '.stage-'));
try {
  await writeArtefact(join(stage, 'package')); // the folder that npm expects
  await pack('package', `robustmq-${version}.tgz`);
  copyFileSync(join(stage, 'package/sbom.cdx.json'), join(options.out, `robustmq-${version}.cdx.json`));

  const folder = `robustmq-${version}-${options.platform}`;
  await writeArtefact(join(stage, folder), { platform: options.platform });
  await pack(folder, `${folder}.tar.gz`);
  await packWithXz(folder);
} finally {
  rmSync(stage, { recursive: true, force: true });
}
const chart = join(options.out, `robustmq-chart-${version}.tgz`);
await create({ file: chart, cwd: join(root, 'packaging/helm'), gzip: true, portable: true }, ['robustmq']);
if (options['self-contained']) console.log(await writeSelfContained(options.out, options.platform));
if (options.executable) console.log(await writeExecutable(options.out, options.platform));
if (options.deb) console.log(await writeDeb(options.out, options.compression));
await packLibraries(root, join(options.out, 'libraries'));
console.log(join(options.out, 'libraries'));

async function pack(folder, name) {
  const file = join(options.out, name);
  await create({ file, cwd: stage, gzip: { level: 9 }, portable: true }, [folder]);
  printSize(file);
}

/** XZ_OPT overrides the compression level. */
async function packWithXz(folder) {
  if (spawnSync('xz', ['--version']).error) return console.log(`${folder}.tar.xz is left out: install xz to build it`);
  const file = resolve(options.out, `${folder}.tar`);
  await create({ file, cwd: stage, portable: true }, [folder]);
  run('xz', ['--force', ...(process.env.XZ_OPT ? [] : ['-9']), file]);
  printSize(`${file}.xz`);
}

function printSize(file) {
  console.log(`${file} (${(statSync(file).size / 1e6).toFixed(2)} MB)`);
}
