#!/usr/bin/env node
// npm, pnpm and yarn run this script when the repository is installed from a git URL. It builds the files that
// package.json lists, in dist/package. It does nothing in a developer's checkout.
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { installDependencies, manifest } from './run.mjs';

const { env } = process;
/** npm sets the first variable only for the package that it is packing. Developers use pnpm, never yarn. */
const isPacked =
  env.npm_package_resolved !== undefined ||
  env.npm_lifecycle_event === 'prepack' ||
  env.npm_config_user_agent?.startsWith('yarn/1.') === true;
const place = fileURLToPath(new URL('../dist/package', import.meta.url));
if (isPacked && !existsSync(`${place}/package.json`)) {
  // Imported lazily, because `npm start` does not install this module's dependencies.
  const { buildContents, CONTENTS, writeArtefact } = await import('./distribution/artefact.mjs');
  installDependencies([`--filter=${manifest.name}`, ...CONTENTS.map((name) => `--filter=${name}...`)]);
  env.GOGC ??= '400'; // tsc and esbuild are Go programs, and need less CPU time with fewer garbage collections
  buildContents();
  await writeArtefact(place);
}
