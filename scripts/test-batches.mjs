// Jest loads and compiles all modules again for each test file, which costs more than most short tests do. A batch is a
// generated test file that imports several test files of one package, each in a `describe` block named after it.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.mjs';
import { packageOf } from './stages.mjs';

/** A file that changes or measures what the files of a batch share runs alone. */
const NEEDS_ISOLATION = /mockModule|resetModules|useFakeTimers|jest\.setTimeout|memoryUsage|expose.gc|WeakRef/;

/**
 * Writes batches of the test files to `directory`, and returns the `path` and package `folder` of each file that Jest
 * must run. Paths are relative to the repository root. Batches must be small enough that all workers finish at about
 * the same time.
 */
export function writeBatches(paths, { directory, filesPerBatch }) {
  const sorted = paths.toSorted();
  return [...new Set(sorted.map(packageOf))].flatMap((folder) => {
    const files = sorted.filter((file) => packageOf(file) === folder);
    const isolated = files.filter((file) => NEEDS_ISOLATION.test(readFileSync(join(root, file), 'utf8')));
    const shared = files.filter((file) => !isolated.includes(file));
    const count = Math.ceil(shared.length / filesPerBatch);
    const batches = Array.from({ length: count }, (_, batch) => {
      const path = `${directory}/${folder.replace('/', '-')}-${batch + 1}.test.mjs`;
      const members = shared.filter((_, index) => index % count === batch);
      writeFileSync(join(root, path), sourceOf(folder, members));
      return path;
    });
    return [...batches, ...isolated].map((path) => ({ path, folder }));
  });
}

function sourceOf(folder, files) {
  const importOf = (file) => `() => import(${JSON.stringify(join(root, file))})`;
  const calls = files.map((file) => `await describeFile(${JSON.stringify(file)}, ${importOf(file)});\n`);
  return `/** @package ${folder} */
import { jest } from '@jest/globals';
const describeFile = (name, load) => globalThis[Symbol.for('robustmq.describeFile')](name, load, jest);
${calls.join('')}`;
}
