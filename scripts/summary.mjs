#!/usr/bin/env node
// Aggregates the Jest results of all packages, prints the failures, and ends with a one-line summary.
// With REQUIRE_ALL_TESTS=true, as for a release, an unexpected skip is a failure.
import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { stripVTControlCharacters } from 'node:util';
import { unexpectedSkips } from './expected-skips.mjs';
import { resultFiles } from './long-tests.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const parts = process.argv[2] === 'all' ? ['short', 'long'] : ['short']; // `all` includes the long tests
const CAUSE_LINES = 6;
const total = { passed: 0, failed: 0, skipped: 0 };

for (const file of parts.flatMap(resultFiles)) add(file);
console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
process.exit(total.failed > 0 || total.passed === 0 ? 1 : 0);

function add(file) {
  const results = JSON.parse(readFileSync(file, 'utf8'));
  total.passed += results.numPassedTests;
  total.failed += results.numFailedTests + results.numRuntimeErrorTestSuites;
  // A test that is skipped in the run with peers has already run in the first run.
  if (!file.endsWith('.peers.json')) total.skipped += results.numPendingTests;
  for (const suite of results.testResults) {
    if (suite.status === 'failed') report(suite);
    const skips = unexpectedSkips(suite);
    if (skips.length === 0) continue;
    console.log(`skipped in ${relative(root, suite.name)}: ${skips.length}, such as "${skips[0]}"`);
    if (process.env.REQUIRE_ALL_TESTS === 'true') total.failed += skips.length;
  }
}

function report(suite) {
  console.log(`failed: ${relative(root, suite.name)}`);
  for (const test of suite.assertionResults) {
    if (test.status !== 'failed') continue;
    const cause = stripVTControlCharacters(test.failureMessages[0] ?? '').split('\n');
    console.log(`  ${test.fullName}`);
    for (const line of cause.filter(Boolean).slice(0, CAUSE_LINES)) console.log(`    ${line.slice(0, 200)}`);
  }
}
