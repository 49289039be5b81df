// Installs the libraries, as packed by `npm run package`, offline in a directory outside the repository. Their
// dependencies are linked from the repository in npm's flat layout.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, realpath, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { repositoryRoot } from './server-process.js';

const run = promisify(execFile);

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
}

/** Requires the built packages. `more` lists third-party packages that programs in the directory import. */
export async function installLibraries(folder: string, more: readonly string[]): Promise<void> {
  const packages = join(repositoryRoot, 'packages');
  const modules = join(folder, 'node_modules');
  const archives = join(folder, 'archives');
  const pack = `
    import { packLibraries } from ${JSON.stringify(join(repositoryRoot, 'scripts/libraries.mjs'))};
    await packLibraries(${JSON.stringify(repositoryRoot)}, ${JSON.stringify(archives)});`;
  await run(process.execPath, ['--input-type=module', '--eval', pack]);
  for (const file of await readdir(archives)) {
    const name = file.replace(/^robustmq-|-\d.*$/g, '');
    const unpacked = join(modules, '@robustmq', name);
    await mkdir(unpacked, { recursive: true });
    await run('tar', ['-xzf', join(archives, file), '-C', unpacked, '--strip-components=1']);
    const { dependencies = {} } = await manifestIn(unpacked);
    await link(Object.keys(dependencies), join(packages, name, 'node_modules'), modules);
  }
  await link(more, join(repositoryRoot, 'tests/e2e/node_modules'), modules);
}

/** Returns the directory in the repository of each third-party package that a library depends on. */
export async function thirdPartyDirectories(): Promise<Map<string, string>> {
  const packages = join(repositoryRoot, 'packages');
  const found = new Map<string, string>();
  for (const library of await readdir(packages)) {
    const { dependencies = {} } = await manifestIn(join(packages, library));
    for (const name of Object.keys(dependencies).filter((dependency) => !dependency.startsWith('@robustmq/')))
      found.set(name, await realpath(join(packages, library, 'node_modules', name)));
  }
  return found;
}

async function manifestIn(folder: string): Promise<Manifest> {
  return JSON.parse(await readFile(join(folder, 'package.json'), 'utf8')) as Manifest;
}

async function link(names: readonly string[], from: string, to: string): Promise<void> {
  for (const name of names.filter((one) => !existsSync(join(to, one)))) {
    await mkdir(dirname(join(to, name)), { recursive: true });
    await symlink(join(from, name), join(to, name));
  }
}
