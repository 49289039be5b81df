// Builds the executable: the pinned Node as a single executable application, with the built programs and the manual as
// its assets.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import { inject } from 'postject';
import { BUILT_IN_OPTION, VALUES } from '../launcher-values.mjs';
import { manifest, root, run } from '../run.mjs';
import { writeThirdParty } from '../third-party.mjs';
import { writePrograms } from './artefact.mjs';
import { addRuntime, findNode, THIS_PLATFORM } from './bundled-runtime.mjs';

const SERVERS = ['robust-server', 'meta-only', 'broker-only'];
/** The manual tells its reader to copy these. */
const MONITORING_FILES = ['robustmq-alerts.yml', 'robustmq-grafana.json'].map((name) => `packaging/monitoring/${name}`);

/** Writes the executable and its SBOM to `out`, and returns the executable's path. */
export async function writeExecutable(out, platform) {
  const file = resolve(out, `robust-server-${manifest.version}-${platform}`);
  const stage = mkdtempSync(resolve(out, '.stage-'));
  try {
    const inPrograms = writePrograms(stage, { platform, names: SERVERS });
    writeThirdParty(stage, manifest, [...inPrograms, ...(await addRuntime(stage, platform))]);
    const node = join(stage, 'lib/node');
    // Saves 18 MB, if either tool knows the architecture. Stripping after the injection would corrupt the file.
    ['strip', 'llvm-strip'].some((tool) => spawnSync(tool, [node]).status === 0);
    await injectBlob(node, await buildBlob(stage, platform));
    chmodSync(node, 0o755);
    renameSync(node, file); // an executable that is running cannot be overwritten
    copyFileSync(join(stage, 'sbom.cdx.json'), `${file}.cdx.json`);
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
  return file;
}

/** postject warns that it cannot name the sections of ELF notes. Node finds the blob by its segment, so that is harmless. */
async function injectBlob(node, blob) {
  const { warn } = console;
  console.warn = (...args) => /Can't find string offset for section name '\.note/.test(args[0]) || warn(...args);
  try {
    await inject(node, 'NODE_SEA_BLOB', blob, { sentinelFuse: 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2' });
  } finally {
    console.warn = warn;
  }
}

/**
 * Makes the messages of a bundle cite each of `pages` by the command that prints it, because the user of the executable
 * has no docs directory.
 */
function withManualCommands(bundle, pages) {
  // esbuild wraps a long string anywhere, with a backslash and a line break. \x60 is a backtick in any kind of string.
  return bundle.replace(/(?:[\w/.#-]|\\\n)+/g, (word) => {
    const [, page, name, rest] = /^(docs\/([\w/-]+)\.md)(?:#[\w-]+)?(.*)/.exec(word.replaceAll('\\\n', '')) ?? [];
    return pages.includes(page) ? `\\x60robust-server --manual ${name}\\x60${rest}` : word;
  });
}

async function buildBlob(stage, platform) {
  const entryPoints = [join(root, 'scripts/executable/main.mjs')];
  await build({ entryPoints, bundle: true, platform: 'node', absWorkingDir: root, outfile: join(stage, 'main.cjs') });
  const licenses = [join(root, 'LICENSE'), join(stage, 'THIRD-PARTY-NOTICES.txt')];
  writeFileSync(join(stage, 'licenses.txt'), licenses.map((path) => readFileSync(path, 'utf8')).join('\n'));
  const assets = { 'licenses.txt': 'licenses.txt', 'level.node': `lib/native/classic-level-${platform}.node` };
  const pages = readdirSync(join(root, 'docs'), { recursive: true })
    .filter((path) => path.endsWith('.md'))
    .map((path) => `docs/${path}`);
  for (const page of [...pages, ...MONITORING_FILES]) assets[page] = join(root, page);
  for (const path of readdirSync(stage, { recursive: true }).filter((file) => file.endsWith('.mjs'))) {
    writeFileSync(join(stage, path), withManualCommands(readFileSync(join(stage, path), 'utf8'), pages));
    assets[path.replace(/^lib\//, '')] = path;
  }
  const config = {
    main: 'main.cjs',
    output: 'blob',
    assets,
    execArgv: VALUES.NODE_OPTIONS.match(BUILT_IN_OPTION),
    disableExperimentalSEAWarning: true,
  };
  writeFileSync(join(stage, 'sea.json'), JSON.stringify(config));
  // The blob's format depends on Node's version, but not on the architecture.
  run(join(findNode(THIS_PLATFORM), 'bin/node'), ['--experimental-sea-config', 'sea.json'], stage);
  return readFileSync(join(stage, 'blob'));
}
