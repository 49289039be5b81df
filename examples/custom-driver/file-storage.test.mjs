import { describeShardStorage } from 'robustmq/storage-adapter/suite';
import * as runner from 'vitest';
import { FileStorage } from './file-storage.mjs';

runner.vi.setConfig({ testTimeout: 60_000 });

describeShardStorage('a JSON file', {
  runner,
  open: async (directory) => new FileStorage(directory),
  persistent: true,
  unsupportedCapabilities: ['compaction', 'groupGenerations', 'idempotentAppend', 'manyWriters', 'readByTag'],
  largestPayloadBytes: 100_000,
  raceRounds: 10,
});
