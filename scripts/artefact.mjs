// What people install, whichever way it comes to them: the commands in bin/, what they run in lib/, and what they read
// beside it.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { PACKAGES, writeLibraries } from './libraries.mjs';

export const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const SERVER = join(root, 'apps/robust-server');
/** The commands, each with its bundle in lib/. */
const PROGRAMS = ['robust-server', 'meta-only', 'broker-only', 'robust-bench'].map((name) => ({
  folder: join(root, 'apps', name),
  name,
}));
/** Where package.json says that the artefact lies when this repository itself is installed. */
const PLACE = './dist/package/';

export const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/**
 * Writes everything into a folder. `platform`: whose native part it has, such as `linux-x64`; those of all by default.
 */
export async function writeArtefact(folder, { platform } = {}) {
  for (const { folder: app, name } of PROGRAMS)
    if (!existsSync(join(app, 'dist', `${name}.mjs`))) run(process.execPath, [join(root, 'scripts/bundle.mjs')], app);
  rmSync(folder, { recursive: true, force: true });
  for (const part of ['bin', 'lib/native']) mkdirSync(join(folder, part), { recursive: true });
  for (const { folder: app, name } of PROGRAMS) {
    copyFileSync(join(app, 'dist/bin', name), join(folder, 'bin', name));
    chmodSync(join(folder, 'bin', name), 0o755);
    copyFileSync(join(app, 'dist', `${name}.mjs`), join(folder, 'lib', `${name}.mjs`));
  }
  copyFileSync(join(SERVER, 'dist/bridges.mjs'), join(folder, 'lib/bridges.mjs'));
  copyFileSync(join(SERVER, 'dist/listener-process.mjs'), join(folder, 'lib/listener-process.mjs'));
  for (const file of nativesOf(platform))
    copyFileSync(join(SERVER, 'dist/native', file), join(folder, 'lib/native', file));
  await writeLibraries(root, join(folder, 'lib'));
  for (const part of [
    'config',
    'docs',
    'benches/RESULTS.md',
    'LICENSE',
    'README.md',
    'CHANGELOG.md',
    'ARCHITECTURE.md',
    'CONTRIBUTING.md',
  ])
    cpSync(join(root, part), join(folder, part), { recursive: true });
  unlinkWhatIsMissing(folder);
  const notices = PROGRAMS.map(({ folder: app }) => readFileSync(join(app, 'dist/THIRD-PARTY-NOTICES.txt'), 'utf8'));
  writeFileSync(join(folder, 'THIRD-PARTY-NOTICES.txt'), mergedNotices(notices));
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(publishedManifest(), undefined, 2)}\n`);
}

/** Pages for contributors link to sources, which are not in the artefact: there the words stay, and the link goes. */
function unlinkWhatIsMissing(folder) {
  for (const page of readdirSync(folder, { recursive: true }).filter((file) => file.endsWith('.md'))) {
    const text = readFileSync(join(folder, page), 'utf8');
    const isThere = (target) =>
      /^(#|[a-z]+:)/.test(target) || existsSync(join(folder, dirname(page), target.split('#')[0]));
    const linked = text.replace(/\[([^\]]+)\]\(([^)\s]+)\)/g, (link, words, target) =>
      isThere(target) ? link : words,
    );
    writeFileSync(join(folder, page), linked);
  }
}

/** Empty when there is none for the platform. */
export function nativesOf(platform) {
  const files = readdirSync(join(SERVER, 'dist/native'));
  return files.filter((file) => !platform || file.replace(/^classic-level-|(-musl)?\.node$/g, '') === platform);
}

/** That of this repository, as far as it concerns who installs it, with the paths of the artefact. */
function publishedManifest() {
  const { name, version, description, keywords, license, type, engines, bin, exports } = manifest;
  const scripts = { start: 'exec bin/robust-server start' }; // README says `npm start`
  const told = { name, version, description, keywords, license, type, engines, bin, exports, scripts };
  return JSON.parse(JSON.stringify(told).replaceAll(PLACE, './').replaceAll(PLACE.slice(2), ''));
}

/** Builds the commands and the libraries that have changed. */
export function buildWorkspace() {
  const built = [...PROGRAMS.map(({ name }) => name), ...PACKAGES].map((name) => `--filter=@robustmq/${name}`);
  run('turbo', ['run', 'build', '--output-logs=errors-only', ...built]);
}

export function run(command, args, cwd = root) {
  const env = { ...process.env, PATH: `${join(root, 'node_modules/.bin')}:${process.env.PATH}` };
  const { status } = spawnSync(command, args, { cwd, env, stdio: ['ignore', 'inherit', 'inherit'] });
  if (status !== 0) process.exit(status ?? 1);
}

/** Each package once, whichever bundles hold it. */
function mergedNotices(texts) {
  const rule = `\n${'-'.repeat(78)}\n\n`;
  return [...new Set(texts.flatMap((text) => text.split(rule)))].sort().join(rule);
}
