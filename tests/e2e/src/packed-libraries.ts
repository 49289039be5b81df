// Installs the libraries, as packed by `npm run package`, offline in a directory outside the repository.

import { execFile } from 'node:child_process';
import { mkdtemp, readdir, readFile, realpath, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { repositoryRoot } from './server-process.js';

/**
 * Creates a project beside `libraries/` in `packages`, the output of `npm run package`, and installs the archives that
 * match a Bash pattern. Resolves with its path.
 */
export async function installLibraries(
  packages: string,
  install: 'npm install' | 'pnpm add',
  archives = '*.tgz',
): Promise<string> {
  const project = await mkdtemp(join(packages, `libraries by ${install} `));
  // Third-party packages come from the repository, so that any request to a registry fails.
  const linked = await thirdPartyDirectories();
  const overrides = (protocol: string) =>
    Object.fromEntries([...linked].map(([name, directory]) => [name, `${protocol}:${directory}`]));
  const manifest =
    install === 'npm install' ? { overrides: overrides('file') } : { pnpm: { overrides: overrides('link') } };
  await writeFile(join(project, 'package.json'), JSON.stringify(manifest));
  const env = { PATH: `${join(repositoryRoot, 'node_modules/.bin')}:${process.env['PATH']}`, HOME: project };
  const command = `${install} --offline --ignore-scripts ../libraries/${archives}`;
  await promisify(execFile)('bash', ['-c', command], { cwd: project, env });
  return project;
}

/** Returns the directory in the repository of each third-party package that a library depends on. */
async function thirdPartyDirectories(): Promise<Map<string, string>> {
  const packages = join(repositoryRoot, 'packages');
  const found = new Map<string, string>();
  for (const library of await readdir(packages)) {
    const { dependencies = {} } = JSON.parse(await readFile(join(packages, library, 'package.json'), 'utf8'));
    for (const name of Object.keys(dependencies).filter((dependency) => !dependency.startsWith('@robustmq/')))
      found.set(name, await realpath(join(packages, library, 'node_modules', name)));
  }
  return found;
}
