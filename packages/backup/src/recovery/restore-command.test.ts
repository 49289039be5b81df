import { expect, it } from '@jest/globals';
import type { RestoredNode } from '../backups/restore-node.js';
import { describeRestore } from './restore-command.js';

it.each([
  [1, ['1 key,', '1 record of 1 shard,', '1 shard created']],
  [2, ['2 keys,', '2 records of 2 shards,', '2 shards created']],
])('the summary of a restore agrees in number with a count of %i', (count, phrases) => {
  const journal: Partial<RestoredNode['journal']> = { shards: count, records: count, unknownShards: count, lost: [] };
  const restored = { state: { keys: count, revision: 7 }, journal } as RestoredNode;
  expect(describeRestore(restored, ['/journal'])).toEqual(phrases.map((phrase) => expect.stringContaining(phrase)));
});
