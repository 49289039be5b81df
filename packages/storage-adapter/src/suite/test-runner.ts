// Binds the suite to the caller's test framework. Neither Jest nor Vitest can be imported while the other one runs.

import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import type * as Jest from '@jest/globals';
import { check } from '../contract/argument-validation.js';
import type { TestRunner } from './suite-options.js';

export let describe: typeof Jest.describe;
export let it: typeof Jest.it;
export let expect: typeof Jest.expect;
export let beforeEach: typeof Jest.beforeEach;
export let afterEach: typeof Jest.afterEach;

export function useRunner(given: TestRunner | undefined): void {
  const runner = check.object('runner', given ?? defaultRunner(), [
    'describe',
    'it',
    'expect',
    'beforeEach',
    'afterEach',
  ]);
  ({ describe, it, expect, beforeEach, afterEach } = runner as typeof Jest); // the suite uses only what both have
}

function defaultRunner(): unknown {
  if ('describe' in globalThis && 'expect' in globalThis) return globalThis;
  try {
    return createRequire(resolve('package.json'))('@jest/globals'); // Jest with `injectGlobals: false`
  } catch {
    throw check.error('runner', undefined, "the test framework, as from `import * as runner from 'vitest'`");
  }
}
