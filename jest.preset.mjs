// One jest configuration for the whole workspace; each package re-exports it.
// Tests run the TypeScript sources of every package through the `@robustmq/source` export condition,
// so that no test waits for a build.
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

export default {
  testEnvironment: require.resolve('./scripts/test-environment.mjs'),
  testMatch: ['<rootDir>/{src,test}/**/*.test.ts'],
  extensionsToTreatAsEsm: ['.ts'],
  transform: {
    '^.+\\.ts$': [
      require.resolve('@swc/jest'),
      {
        jsc: { target: 'es2022', parser: { syntax: 'typescript' } },
        module: { type: 'es6' },
        sourceMaps: 'inline',
        swcrc: false,
      },
    ],
  },
  moduleNameMapper: { '^(\\.{1,2}/.*)\\.js$': '$1' },
  testEnvironmentOptions: {
    customExportConditions: ['@robustmq/source', 'node', 'node-addons'],
    globalsCleanup: 'off',
  },
  coverageProvider: 'v8',
  collectCoverageFrom: ['src/**/*.ts', '!src/gen/**', '!src/**/*.test.ts'],
  maxWorkers: 2,
  // Jest reports a leak if a worker outlives its tests by this time. The default of 500 ms is too short for a worker
  // without any open handle to free a heap of a gigabyte on a busy machine.
  workerGracefulExitTimeout: 5000,
  globalSetup: require.resolve('./scripts/test-global-setup.mjs'),
  testSequencer: require.resolve('./scripts/test-sequencer.mjs'),
  // Long enough for a machine that is busy with something else: tests are about what holds, not about how fast.
  testTimeout: 120_000,
};
