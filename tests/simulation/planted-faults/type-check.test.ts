// The bundler does not check types, so a patch that calls a missing method would plant a TypeError instead of its fault.

import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { API } from 'typescript/unstable/async';
import { FAULTS, patchedSources } from '../test/patched-sources.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const CONFIG = fileURLToPath(new URL('../tsconfig.json', import.meta.url));

/** The compiler reads this in place of CONFIG. A patch may leave names unused. */
const config = JSON.stringify({
  extends: `${ROOT}tsconfig.base.json`,
  compilerOptions: { noEmit: true, rootDir: ROOT, noUnusedLocals: false, noUnusedParameters: false },
  files: FAULTS.flatMap(({ file, changes }) => changes.map(([, , changed = file]) => ROOT + changed)),
});

let patched = new Map<string, string>();
let compiler: API;

beforeAll(async () => {
  compiler = new API({ cwd: ROOT, fs: { readFile: (path) => (path === CONFIG ? config : patched.get(path)) } });
  await (await compiler.updateSnapshot({ openProjects: [CONFIG] })).dispose();
});
afterAll(() => compiler.close());

/** Replaces the previous patch. The compiler parses only the files that differ, and checks only the given ones. */
async function errorsIn(sources: Map<string, string>): Promise<string[]> {
  const changed = [...new Set([...patched.keys(), ...sources.keys()])];
  patched = sources;
  const snapshot = await compiler.updateSnapshot({ fileChanges: { changed } });
  const program = snapshot.getProject(CONFIG)?.program;
  if (program === undefined) throw new Error(`the compiler has not loaded ${CONFIG}`);
  const errors: string[] = [];
  for (const [path, source] of sources) {
    const found = [...(await program.getSyntacticDiagnostics(path)), ...(await program.getSemanticDiagnostics(path))];
    for (const { pos, text } of found)
      errors.push(`${relative(ROOT, path)}:${source.slice(0, pos).split('\n').length}: ${text}`);
  }
  await snapshot.dispose();
  return errors;
}

it.each(FAULTS)('the files that $name patches pass the type check', async (fault) => {
  expect(await errorsIn(patchedSources(fault))).toEqual([]);
});

// Runs last, so that it also fails if the compiler has stopped reading the patches.
it('reports a patch that calls a missing method', async () => {
  const sources = new Map([[`${ROOT}packages/stdx/src/assert.ts`, '[].answer();']]);
  expect(await errorsIn(sources)).toEqual([expect.stringContaining("Property 'answer' does not exist")]);
});
