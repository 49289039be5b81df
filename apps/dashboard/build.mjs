#!/usr/bin/env node
// Builds the dashboard into dist/: index.html and its assets. The build of each server embeds these files.
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const here = fileURLToPath(new URL('.', import.meta.url));
const copied = ['index.html', 'icon.svg'];

/** Builds into the absolute path `dist`. Returns the paths of all source files, including those of dependencies. */
export async function buildPages(dist = join(here, 'dist')) {
  rmSync(dist, { recursive: true, force: true });
  const { metafile } = await build({
    absWorkingDir: here,
    entryPoints: ['src/main.tsx', 'src/style.css'],
    outdir: dist,
    bundle: true,
    minify: true,
    format: 'esm',
    conditions: ['@robustmq/source'],
    // Browsers from 2024 onward, which support the CSS light-dark() function.
    target: ['chrome123', 'firefox121', 'safari17.5'],
    jsx: 'automatic',
    jsxImportSource: 'preact',
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
  });
  for (const name of copied) copyFileSync(join(here, 'src', name), join(dist, name));
  return [...Object.keys(metafile.inputs), ...copied.map((name) => `src/${name}`)].map((path) => join(here, path));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await buildPages();
