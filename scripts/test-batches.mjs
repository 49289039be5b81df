// Jest loads and compiles all modules again for each test file, which costs more than most short tests do. A batch is a
// generated test file that imports several test files of one package, each in a `describe` block named after it.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** A file that changes or measures what the files of a batch share runs alone. */
const NEEDS_ISOLATION = /mockModule|resetModules|useFakeTimers|jest\.setTimeout|memoryUsage|expose.gc|WeakRef/;

const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * Writes batches for the test files of the package in `folder` to `directory`. Returns the files that Jest must run.
 * `paths` are relative to the package. Batches must be small enough that all workers finish at about the same time.
 */
export function writeBatches(paths, { folder, directory, filesPerBatch = 30 }) {
  const files = paths.map((path) => `${folder}/${path}`).sort();
  const isolated = files.filter((file) => NEEDS_ISOLATION.test(readFileSync(join(root, file), 'utf8')));
  const shared = files.filter((file) => !isolated.includes(file));
  const count = Math.ceil(shared.length / filesPerBatch);
  mkdirSync(directory, { recursive: true });
  const batches = Array.from({ length: count }, (_, batch) => {
    const path = join(directory, `${folder.replace('/', '-')}-${batch + 1}.test.mjs`);
    const members = shared.filter((_, index) => index % count === batch);
    writeFileSync(path, sourceOf(folder, members));
    return path;
  });
  return [...batches, ...isolated.map((file) => join(root, file))];
}

function sourceOf(folder, files) {
  const importOf = (file) => `() => import(${JSON.stringify(join(root, file))})`;
  const calls = files.map((file) => `await describeFile(${JSON.stringify(file)}, ${importOf(file)});\n`);
  return `/** @package ${folder} */
import { jest } from '@jest/globals';
const describeFile = (name, load) => globalThis[Symbol.for('robustmq.describeFile')](name, load, jest);
${calls.join('')}`;
}
