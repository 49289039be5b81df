// Checks that docs/contributing/call-paths.md names existing functions. Every code span in a numbered step must have
// the form `file:function`.

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const read = (path: string) => readFileSync(join(root, path), 'utf8');

/** Without a base directory, a path begins with its package or app and omits `src/`. */
function findSource(file: string, base: string | undefined): string | undefined {
  const directories = base === undefined ? ['packages', 'apps'] : [base];
  const relative = base === undefined ? file.replace('/', '/src/') : file;
  return directories.map((directory) => `${directory}/${relative}.ts`).find((path) => existsSync(join(root, path)));
}

function problemsOf(reference: string, base: string | undefined): string[] {
  const [, file, name] = /^([\w/-]+):(\w+)$/.exec(reference) ?? [];
  if (file === undefined) return [`${reference}: expected file:function`];
  const path = findSource(file, base);
  if (path === undefined) return [`${reference}: no such file`];
  // Indentation distinguishes a method from a call in a method, which is nested more deeply.
  const topLevel = '(export )?(async )?function ';
  const method = ' {2}((protected|override|static|async) )*#?';
  const declaration = new RegExp(`^(${topLevel}|${method})${name}[(<].*(?<!;)$`, 'm');
  return declaration.test(read(path)) ? [] : [`${reference}: ${path} declares no such function`];
}

it('the call paths name existing files and functions', () => {
  const callPaths = read('docs/contributing/call-paths.md').split(/^## /m).slice(1);
  expect(callPaths).toHaveLength(6);
  const problems = callPaths.flatMap((text) => {
    const base = /^Paths are in `(.+)`/m.exec(text)?.[1];
    const references = [...text.slice(text.indexOf('\n1. ')).matchAll(/`([^`]+)`/g)];
    expect(references).not.toHaveLength(0);
    return references.flatMap(([, reference = '']) => problemsOf(reference, base));
  });
  expect(problems).toEqual([]);
});
