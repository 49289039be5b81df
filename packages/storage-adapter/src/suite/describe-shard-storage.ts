import { check } from '../contract/argument-validation.js';
import { ShardStorage } from '../contract/shard-storage.js';
import { appendSuite } from './append-suite.js';
import { argumentSuite } from './argument-suite.js';
import { claimSuite } from './fencing-suite.js';
import { followSuite } from './follow-suite.js';
import { findSuite } from './key-tag-lookup-suite.js';
import { lifecycleSuite } from './lifecycle-suite.js';
import { manyWritersSuite } from './many-writers-suite.js';
import { rangeSuite } from './numeric-limits-suite.js';
import { producerSuite } from './producer-suite.js';
import { SuiteContext } from './suite-context.js';
import type { SuiteOptions } from './suite-options.js';
import { hasCapability, OPTIONAL_CAPABILITIES } from './test-requirements.js';
import { describe, expect, it, useRunner } from './test-runner.js';

const HALVES = {
  first: [appendSuite, argumentSuite, findSuite, producerSuite, claimSuite],
  second: [manyWritersSuite, followSuite, lifecycleSuite, rangeSuite],
} as const;

/**
 * The conformance suite for drivers. Call it in a Jest or Vitest test file:
 *
 *     describeShardStorage('my engine', { open: (directory) => openMyEngine(directory), persistent: true });
 *
 * It tests every capability that the driver declares, and checks that all others are rejected with NOT_SUPPORTED.
 * Errors: INVALID_ARGUMENT.
 */
export function describeShardStorage(name: string, options: SuiteOptions): void {
  useRunner(check.object('options', options, ['open']).runner);
  check.known(
    'describeShardStorage()',
    options,
    [
      'open',
      'runner',
      'persistent',
      'clock',
      'openers',
      'compacts',
      'largestPayloadBytes',
      'unsupportedNames',
      'unsupportedCapabilities',
      'openAt',
      'claimRounds',
      'raceRounds',
      'half',
    ],
    { refusedNames: 'use unsupportedNames' },
  );
  describe(`shard storage on ${name}`, () => {
    const context = new SuiteContext(options);

    it('declares its capabilities', () => {
      expect(context.storage).toBeInstanceOf(ShardStorage);
      const { durability } = context.storage.capabilities;
      expect(['replicated-fsync', 'single-fsync', 'bounded-loss', 'memory']).toContain(durability);
      expect(durability === 'memory').toBe(!options.persistent);
      expect(context.storage.state).toBe('open');
      const missing = OPTIONAL_CAPABILITIES.filter((one) => !hasCapability(context.storage, one));
      expect(new Set(missing)).toEqual(new Set(options.unsupportedCapabilities ?? missing));
    });

    const { half } = options;
    for (const suite of half === undefined ? [...HALVES.first, ...HALVES.second] : HALVES[half]) suite(context);
  });
}
