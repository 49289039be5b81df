export { describeShardStorage } from './describe-shard-storage.js';
export type { OptionalCapability, SuiteOptions, TestRunner } from './suite-options.js';
