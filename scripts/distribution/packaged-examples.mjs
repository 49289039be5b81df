// Adds the examples to a package, in which `npm run example NAME` works as it does in a clone.
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** What a run of an example can leave in a clone. */
const LEFTOVERS = /^(data|node_modules|package-lock\.json|__pycache__|\..*)$/;

export function addExamples(root, folder) {
  const examples = join(folder, 'examples');
  cpSync(join(root, 'examples'), examples, { recursive: true, filter: (path) => !LEFTOVERS.test(basename(path)) });
  cpSync(join(root, 'scripts/example-runner.mjs'), join(folder, 'scripts/example-runner.mjs'));
  for (const file of readdirSync(examples, { recursive: true }).filter((path) => basename(path) === 'package.json')) {
    const manifest = readFileSync(join(examples, file), 'utf8');
    writeFileSync(join(examples, file), manifest.replace('file:../../dist/robustmq', 'file:../..'));
  }
}
