#!/usr/bin/env node
// npm, pnpm and yarn run this script when the repository is installed from a git URL. It installs and builds the
// workspace, and writes the files listed in package.json to dist/package. It does nothing in a developer's checkout.
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const { env } = process;
/** npm sets the first variable only for the package that it is packing. Developers use pnpm, never yarn. */
const isPacked =
  env.npm_package_resolved !== undefined ||
  env.npm_lifecycle_event === 'prepack' ||
  env.npm_config_user_agent?.startsWith('yarn/1.') === true;
const place = fileURLToPath(new URL('../dist/package', import.meta.url));
if (isPacked && !existsSync(`${place}/package.json`)) {
  // Imported lazily, because `npm start` does not install this module's dependencies.
  const { buildWorkspace, manifest, run, writeArtefact } = await import('./artefact.mjs');
  const pnpm = manifest.packageManager.replace(/\+.*$/, '');
  run('npx', ['--yes', pnpm, 'install', '--frozen-lockfile', '--prefer-offline', '--reporter=append-only']);
  buildWorkspace();
  await writeArtefact(place);
}
