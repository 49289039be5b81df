// The files that all packages have in common: the commands in bin/, their bundles in lib/, and the documentation.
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
import { repairLinks } from './archive-links.mjs';
import { PACKAGES, writeLibraries } from './libraries.mjs';
import { packagesIn, writeThirdParty } from './third-party.mjs';

export const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const SERVER = join(root, 'apps/robust-server');
/** The commands, each with its bundle in lib/. */
const PROGRAMS = ['robust-server', 'meta-only', 'broker-only', 'robust-bench'].map((name) => ({
  folder: join(root, 'apps', name),
  name,
}));
/** The artefact's path in package.json, for an installation from this repository. */
const PREFIX = './dist/package/';

export const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/**
 * Writes the artefact, and returns the npm packages in its bundles. `platform`, such as `linux-x64`, selects the native
 * addon; the default is all of them.
 */
export async function writeArtefact(folder, { platform } = {}) {
  for (const { folder: app, name } of PROGRAMS)
    if (!existsSync(join(app, 'dist', `${name}.mjs`))) run(process.execPath, [join(root, 'scripts/bundle.mjs')], app);
  rmSync(folder, { recursive: true, force: true });
  for (const part of ['bin', 'lib/native']) mkdirSync(join(folder, part), { recursive: true });
  for (const { folder: app, name } of PROGRAMS) {
    copyFileSync(join(app, 'dist/bin', name), join(folder, 'bin', name));
    chmodSync(join(folder, 'bin', name), 0o755);
    for (const file of readdirSync(join(app, 'dist')))
      if (file.startsWith(`${name}.`) && file.endsWith('.mjs'))
        copyFileSync(join(app, 'dist', file), join(folder, 'lib', file)); // the program and its chunks
  }
  for (const file of ['bridges.mjs', 'kafka-server.mjs', 'listener-process.mjs'])
    copyFileSync(join(SERVER, 'dist', file), join(folder, 'lib', file));
  for (const file of nativesOf(platform))
    copyFileSync(join(SERVER, 'dist/native', file), join(folder, 'lib/native', file));
  const libraryInputs = await writeLibraries(root, join(folder, 'lib'));
  for (const part of [
    'config',
    'docs',
    'packaging/debian/robust-server.toml',
    'packaging/debian/robustmq.service',
    'packaging/helm',
    'packaging/monitoring',
    'benches/RESULTS.md',
    'LICENSE',
    'README.md',
    'CHANGELOG.md',
    'ARCHITECTURE.md',
    'CONTRIBUTING.md',
    ...PACKAGES.map((name) => `packages/${name}/README.md`),
  ])
    cpSync(join(root, part), join(folder, part), { recursive: true });
  repairLinks(folder);
  const inPrograms = PROGRAMS.flatMap(({ folder: app }) =>
    JSON.parse(readFileSync(join(app, 'dist/third-party.json'), 'utf8')),
  );
  const packages = [...inPrograms, ...packagesIn(libraryInputs)];
  writeThirdParty(folder, manifest, packages);
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(publishedManifest(), undefined, 2)}\n`);
  return packages;
}

/** Empty when there is none for the platform. */
export function nativesOf(platform) {
  const files = readdirSync(join(SERVER, 'dist/native'));
  return files.filter((file) => !platform || file.replace(/^classic-level-|(-musl)?\.node$/g, '') === platform);
}

/** The fields of the root package.json that users need, with the paths of the artefact. */
function publishedManifest() {
  const { name, version, description, keywords, license, type, engines, bin, exports, types, typesVersions } = manifest;
  const scripts = { start: 'exec bin/robust-server start' }; // README says `npm start`
  // npm rejects a package with provenance unless this field names the repository that built it.
  const { GITHUB_SERVER_URL: server = 'https://github.com', GITHUB_REPOSITORY: path } = process.env;
  const repository = path ? { type: 'git', url: `git+${server}/${path}.git` } : manifest.repository;
  const published = { name, version, description, keywords, license, repository, type, engines, bin, exports, scripts };
  return JSON.parse(
    JSON.stringify({ ...published, types, typesVersions })
      .replaceAll(PREFIX, './')
      .replaceAll(PREFIX.slice(2), ''),
  );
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
