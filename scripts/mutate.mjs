#!/usr/bin/env node
// Mutation testing with Stryker: mutates a file or directory, and lists the mutants that no test detects.
//
//   pnpm mutate packages/wal/src/replay.ts            all short tests of the package that import it
//   pnpm mutate packages/wal/src/replay.ts:40-90      these lines only
//   pnpm mutate packages/wal/src/disk --tests faults  test files whose path contains this, including long tests
//   pnpm mutate packages/wal/src/disk --workers 1     one test process (default: about one per core)
import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Stryker } from '@stryker-mutator/core';
import preset from '../jest.preset.mjs';
import { testsOf } from './stages.mjs';
import { ESM_FLAGS } from './test-global-setup.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { tests: { type: 'string', multiple: true }, workers: { type: 'string' } },
});
const [, given = '', lines = ''] = /^(.*?)(:\d+-\d+)?$/.exec(positionals[0] ?? '') ?? [];
const target = resolve(process.env.INIT_CWD ?? '.', given);
const [kind, name, ...inside] = relative(root, target).split(sep);
if (positionals.length !== 1 || kind !== 'packages' || inside[0] !== 'src' || !existsSync(target)) {
  console.error(
    'usage: pnpm mutate packages/NAME/src/FILE_OR_FOLDER[:FROM-TO] [--tests PART_OF_A_PATH]… [--workers N]',
  );
  process.exit(64);
}

const folder = `${kind}/${name}`;
const path = inside.join('/');
const sources = statSync(target).isDirectory() ? [`${path}/**/*.ts`, '!**/*.test.ts', '!src/gen/**'] : [path + lines];
const tests = values.tests
  ? { testMatch: null, testRegex: values.tests.map((part) => `^(?=.*${part}).*\\.test\\.ts$`) }
  : { testMatch: testsOf('short').batched.map((short) => `**/${short}`) };
const output = join(root, 'node_modules/.cache/mutation');

process.chdir(join(root, folder));
const results = await new Stryker({
  mutate: sources,
  // A sandbox copy of one package cannot resolve the other workspace packages. Stryker restores the files.
  inPlace: true,
  disableTypeChecks: false,
  tempDirName: join(output, 'backup'),
  plugins: [import.meta.resolve('@stryker-mutator/jest-runner')],
  testRunner: 'jest',
  testRunnerNodeArgs: ESM_FLAGS,
  // To find the related tests, Jest resolves the imports of the whole package again for each mutant.
  jest: { config: { ...preset, ...tests, testSequencer: undefined }, enableFindRelatedTests: !values.tests },
  concurrency: values.workers && Number(values.workers),
  // String mutants mostly affect messages, and code that runs on import would need every test for each mutant.
  mutator: { excludedMutations: ['StringLiteral'] },
  ignoreStatic: true,
  timeoutMS: 20_000, // a timeout counts as detected, so a busy machine must not cause one
  dryRunTimeoutMinutes: 30,
  reporters: ['progress-append-only', 'clear-text', 'html'],
  clearTextReporter: { reportTests: false, logTests: false },
  htmlReporter: { fileName: join(output, 'report.html') },
}).runMutationTest();
process.exit(results.some(({ status }) => status === 'Survived' || status === 'NoCoverage') ? 1 : 0);
