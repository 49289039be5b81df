#!/usr/bin/env node
// Reports violations of the repository rules. See README.md in this directory.
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { transformFileSync } from '@swc/core';

const here = dirname(fileURLToPath(import.meta.url));
const compiled = join(here, 'node_modules', `.tidy-${process.pid}`); // so that its imports resolve
const options = { jsc: { parser: { syntax: 'typescript' }, target: 'es2022' }, module: { type: 'es6' } };
try {
  mkdirSync(compiled, { recursive: true });
  writeFileSync(join(compiled, 'package.json'), '{"type":"module"}');
  for (const name of readdirSync(join(here, 'src')))
    writeFileSync(join(compiled, name.replace(/ts$/, 'js')), transformFileSync(join(here, 'src', name), options).code);
  const { report } = await import(pathToFileURL(join(compiled, 'main.js')).href);
  const { text, isTidy } = report(join(here, '../..'), process.argv.slice(2));
  process.stdout.write(text);
  process.exitCode = isTidy ? 0 : 1;
} finally {
  rmSync(compiled, { recursive: true, force: true });
}
