#!/usr/bin/env node
// `summary.mjs FILE…` adds up Jest's results, repeats the failures, and ends with a one-line summary.
// With REQUIRE_ALL_TESTS=true, as for a release, an unexpected skip is a failure.
import { readFileSync } from 'node:fs';
import { basename, dirname, relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { unexpectedSkips } from './expected-skips.mjs';
import { root } from './run.mjs';

const CAUSE_LINES = 6;
const total = { passed: 0, failed: 0, skipped: 0 };

for (const file of process.argv.slice(2)) add(file);
console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
process.exit(total.failed > 0 || total.passed === 0 ? 1 : 0);

function add(file) {
  const results = JSON.parse(readFileSync(file, 'utf8'));
  total.passed += results.numPassedTests;
  total.failed += results.numFailedTests + results.numRuntimeErrorTestSuites;
  // A test that is skipped in the run with peers has already run in the first run.
  if (basename(dirname(file)) !== 'peers') total.skipped += results.numPendingTests;
  for (const suite of results.testResults) {
    if (suite.status === 'failed') report(suite);
    const skips = unexpectedSkips(suite);
    if (skips.length === 0) continue;
    console.log(`skipped: ${skips.length}, such as ${nameOf(suite, skips[0])}`);
    if (process.env.REQUIRE_ALL_TESTS === 'true') total.failed += skips.length;
  }
}

/** In a batch, the name of a test already begins with its file. */
function nameOf(suite, testName) {
  return suite.name.endsWith('.test.mjs') ? testName : `${relative(root, suite.name)} ${testName}`;
}

function report(suite) {
  if (suite.assertionResults.every(({ status }) => status !== 'failed'))
    console.log(`failed: ${relative(root, suite.name)}`);
  for (const test of suite.assertionResults) {
    if (test.status !== 'failed') continue;
    const cause = stripVTControlCharacters(test.failureMessages[0] ?? '').split('\n');
    console.log(`failed: ${nameOf(suite, test.fullName)}`);
    for (const line of cause.filter(Boolean).slice(0, CAUSE_LINES)) console.log(`    ${line.slice(0, 200)}`);
  }
}
