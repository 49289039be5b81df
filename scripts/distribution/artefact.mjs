// The files that all packages have in common: the commands in bin/, their bundles in lib/, and the documentation.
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
import { join } from 'node:path';
import { PACKAGED } from '../../tools/api-docs/intended-use.mjs';
import { manifest, root, run } from '../run.mjs';
import { packagesIn, writeThirdParty } from '../third-party.mjs';
import { completeManual } from './archive-links.mjs';
import { addRuntime } from './bundled-runtime.mjs';
import { PACKAGES, writeLibraries } from './libraries.mjs';
import { addExamples } from './packaged-examples.mjs';
import { adaptPages } from './packaged-readme.mjs';

const SERVER = join(root, 'apps/robust-server');
/** The commands, each with its bundle in lib/. */
const PROGRAMS = ['robust-server', 'meta-only', 'broker-only', 'robust-bench'].map((name) => ({
  folder: join(root, 'apps', name),
  name,
}));
/** The artefact's path in package.json, for an installation from this repository. */
const PREFIX = './dist/package/';

/**
 * Writes the artefact. `platform`, such as `linux-x64`, selects the native
 * addon; the default is all of them. `withNode` adds Node and the clients of the storage backends.
 */
export async function writeArtefact(folder, { platform, withNode = false } = {}) {
  const includesWindows = platform?.startsWith('win32') ?? true;
  rmSync(folder, { recursive: true, force: true });
  const inPrograms = writePrograms(folder, { platform, includesWindows });
  const libraryInputs = await writeLibraries(root, join(folder, 'lib'));
  for (const part of [
    'config',
    'docs',
    'packaging/debian/robust-server.toml',
    'packaging/debian/robustmq.service',
    'packaging/helm',
    'packaging/monitoring',
    'benches/DETAILS.md',
    'benches/RESULTS.md',
    'LICENSE',
    'README.md',
    'CHANGELOG.md',
    'ARCHITECTURE.md',
    'CONTRIBUTING.md',
    ...(includesWindows ? ['exec.cmd'] : []),
    ...new Set(PACKAGED.map((path) => `packages/${path.split('/')[0]}/README.md`)),
  ])
    cpSync(join(root, part), join(folder, part), { recursive: true });
  addExamples(root, folder);
  adaptPages(folder, { platform, withNode });
  completeManual(folder, { root, includes: (path) => path.endsWith('.md') });
  const inRuntime = withNode ? await addRuntime(folder, platform) : [];
  writeThirdParty(folder, manifest, [...inPrograms, ...packagesIn(libraryInputs), ...inRuntime]);
  writeFileSync(
    join(folder, 'package.json'),
    `${JSON.stringify(publishedManifest({ includesWindows }), undefined, 2)}\n`,
  );
}

/** Writes bin/ and lib/ of the named commands, by default of all. Returns the npm packages in their bundles. */
export function writePrograms(folder, { platform, includesWindows = false, names }) {
  const programs = PROGRAMS.filter(({ name }) => names?.includes(name) ?? true);
  for (const { folder: app, name } of programs)
    if (!existsSync(join(app, 'dist', `${name}.mjs`))) run(process.execPath, [join(root, 'scripts/bundle.mjs')], app);
  for (const part of ['bin', 'lib/native']) mkdirSync(join(folder, part), { recursive: true });
  for (const { folder: app, name } of programs) {
    copyFileSync(join(app, 'dist/bin', name), join(folder, 'bin', name));
    chmodSync(join(folder, 'bin', name), 0o755);
    if (includesWindows)
      writeFileSync(join(folder, 'bin', `${name}.cmd`), `@node "%~dp0..\\lib\\${name}.launcher.mjs" %*\r\n`);
    const chunks = JSON.parse(readFileSync(join(app, 'dist/chunks.json'), 'utf8'));
    for (const file of [`${name}.mjs`, ...chunks, ...(includesWindows ? [`${name}.launcher.mjs`] : [])])
      copyFileSync(join(app, 'dist', file), join(folder, 'lib', file));
  }
  for (const file of ['bridges.mjs', 'kafka-server.mjs', 'listener-process.mjs'])
    copyFileSync(join(SERVER, 'dist', file), join(folder, 'lib', file));
  for (const file of nativesOf(platform))
    copyFileSync(join(SERVER, 'dist/native', file), join(folder, 'lib/native', file));
  return programs.flatMap(({ folder: app }) => JSON.parse(readFileSync(join(app, 'dist/third-party.json'), 'utf8')));
}

/** Empty when there is none for the platform. */
export function nativesOf(platform) {
  const files = readdirSync(join(SERVER, 'dist/native'));
  return files.filter((file) => !platform || file.replace(/^classic-level-|(-musl)?\.node$/g, '') === platform);
}

/** The fields of the root package.json that users need, with the paths of the artefact. */
function publishedManifest({ includesWindows }) {
  const { name, version, description, keywords, license, type, engines, exports, types, typesVersions } = manifest;
  // The shell launchers start sooner.
  const bin = includesWindows ? manifest.bin : Object.fromEntries(PROGRAMS.map((one) => [one.name, `bin/${one.name}`]));
  const scripts = {
    start: `exec ${includesWindows ? 'node ' : ''}${bin['robust-server']} start`,
    example: 'exec node scripts/example-runner.mjs',
  };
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

/** The workspace packages in the artefact. */
export const CONTENTS = [...PROGRAMS.map(({ name }) => name), ...PACKAGES].map((name) => `@robustmq/${name}`);

/** Builds the commands and the libraries that have changed. */
export function buildWorkspace() {
  const built = CONTENTS.map((name) => `--filter=${name}`);
  run('turbo', ['run', 'build', '--output-logs=errors-only', ...built]);
}

/** Builds only what the artefact takes from the workspace: the commands, and the libraries' declarations, unchecked. */
export function buildContents() {
  for (const { folder } of PROGRAMS) run(process.execPath, [join(root, 'scripts/bundle.mjs')], folder);
  for (const name of PACKAGES)
    run('tsc', ['-p', `packages/${name}/tsconfig.build.json`, '--emitDeclarationOnly', '--noCheck']);
}
