import { expect, it } from '@jest/globals';
import type { JournalNode } from '../api-schemas/v2/index.js';
import { describeNode } from './journal-commands.js';

const describeDrained = (fields: Partial<JournalNode>) =>
  describeNode({
    nodeId: 2,
    online: true,
    draining: true,
    segmentReplicas: 0,
    writtenShards: 0,
    unreplicatedShards: 0,
    redundant: true,
    filesToDelete: 0,
    failedDisks: [],
    ...fields,
  });

it('does not advise waiting for files on a failed disk', () => {
  expect(describeDrained({})).toBe('node 2 is drained: nothing is left');
  expect(describeDrained({ filesToDelete: 3 })).toContain('3 files remain to be deleted');
  expect(describeDrained({ filesToDelete: 3, failedDisks: ['/b'] })).toBe(
    'node 2 is drained: all its data is replicated elsewhere. Files remain in /b, where the disk has failed',
  );
});

it('names the next step for a node that is no longer needed', () => {
  expect(describeDrained({ segmentReplicas: 4 })).toMatch(
    /^node 2 is drained: all its data is replicated elsewhere.* Stop it$/,
  );
  expect(describeDrained({ segmentReplicas: 4, writtenShards: 1 })).toBe(
    'node 2 is draining: 4 segments, writer of 1 shards',
  );
  expect(describeDrained({ segmentReplicas: 4, writtenShards: 1, online: false })).toBe(
    'node 2 is offline, and all its data is replicated elsewhere. It rejoins when it restarts; to remove it, run `journal forget 2`',
  );
});
