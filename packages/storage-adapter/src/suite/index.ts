export { describeShardStorage } from './describe-shard-storage.js';
export type { SuiteOptions, TestRunner } from './suite-options.js';
