import { expect, it } from '@jest/globals';
import type { JournalNode } from '../api-schemas/index.js';
import { describeNode } from './journal-commands.js';

const describeDrained = (fields: Partial<JournalNode>) =>
  describeNode({
    nodeId: 2,
    online: true,
    draining: true,
    segmentReplicaCount: 0,
    shardsLedCount: 0,
    singleReplicaShardCount: 0,
    fullyReplicatedOnOtherNodes: true,
    filesAwaitingDeletion: 0,
    failedDisks: [],
    ...fields,
  });

it('does not advise waiting for files on a failed disk', () => {
  expect(describeDrained({})).toBe('node 2 is drained: nothing is left');
  expect(describeDrained({ filesAwaitingDeletion: 3 })).toContain('3 files remain to be deleted');
  expect(describeDrained({ filesAwaitingDeletion: 3, failedDisks: ['/b'] })).toBe(
    'node 2 is drained: all its data is replicated elsewhere. Files remain in /b, where the disk has failed',
  );
});

it('names the next step for a node that is no longer needed', () => {
  expect(describeDrained({ segmentReplicaCount: 4 })).toMatch(
    /^node 2 is drained: all its data is replicated elsewhere.* Stop it$/,
  );
  expect(describeDrained({ segmentReplicaCount: 4, shardsLedCount: 1 })).toBe(
    'node 2 is draining: 4 segments, writer of 1 shards',
  );
  expect(describeDrained({ segmentReplicaCount: 4, shardsLedCount: 1, online: false })).toBe(
    'node 2 is offline, and all its data is replicated elsewhere. It rejoins when it restarts; to remove it, run `nodes delete 2`',
  );
});
