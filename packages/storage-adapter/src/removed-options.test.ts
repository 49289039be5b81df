import { expect, it } from '@jest/globals';
import { S3ObjectStore } from './external/index.js';
import { EndListeners, LevelShardStorage, MemoryShardStorage, StorageError } from './index.js';
import { describeShardStorage } from './suite/index.js';

class LevelOptions {
  readonly directory = '/dev/null/level';
  readonly retentionEveryMs = 5;
}

it.each<[string, () => unknown]>([
  ['goOnAt: use resumeOffset', () => new StorageError('CLOSED', 'closed', Object({ goOnAt: 5 }))],
  ['silenceMs: use socketTimeoutMs', () => S3ObjectStore.load(Object({ silenceMs: 5 }))],
  ['refusedNames: use unsupportedNames', () => describeShardStorage('mine', Object({ open() {}, refusedNames: [] }))],
  ['retentionEveryMs: use retentionIntervalMs', () => LevelShardStorage.open(new LevelOptions())],
  ['onFirst: use onFirstListener', () => new EndListeners(Object({ onFirst() {} }))],
  ['onOver: use onError', () => new MemoryShardStorage().follow('a', 0, Object({ onRecords() {}, onOver() {} }))],
])('refuses the option %s', async (text, call) => {
  await expect((async () => await call())()).rejects.toThrow(`has no option ${text}`);
});

it('an error accepts the options of another', () => {
  expect(new StorageError('CLOSED', 'closed', Object({ errno: 5, resumeOffset: 7 })).resumeOffset).toBe(7);
});
