import { expect, it } from '@jest/globals';
import { describeNode, formatDrainResult, reportDrain } from './journal-commands.js';

it('does not advise waiting for files on a failed disk', () => {
  const drained = {
    node: 2,
    mode: 'drains',
    standing: 'live',
    segments: 0,
    shards: 0,
    isSpare: true,
    alone: 0,
    deadDisks: [],
  } as const;
  expect(describeNode({ ...drained, filesToRemove: 0 })).toBe('node 2 is drained: nothing is left');
  expect(describeNode({ ...drained, filesToRemove: 3 })).toContain('3 files remain to be deleted');
  expect(describeNode({ ...drained, filesToRemove: 3, deadDisks: ['/b'] })).toBe(
    'node 2 is drained: all its data is replicated elsewhere. Files remain in /b, where the disk has failed',
  );
});

it('reports the effect of draining a node, even an offline one', () => {
  const node = {
    mode: 'serves',
    standing: 'live',
    segments: 4,
    shards: 1,
    isSpare: false,
    alone: 0,
    filesToRemove: 0,
    deadDisks: [],
  } as const;
  const drained = { ...node, node: 6, mode: 'drains' } as const;
  const others = [{ ...node, node: 1 }];
  expect(formatDrainResult(6, [...others, drained])).toBe(
    'node 6 is draining. Stop it when `journal nodes` reports that nothing is left, or that all its data is replicated elsewhere',
  );
  expect(formatDrainResult(6, [...others, { ...drained, standing: 'gone' }])).toBe(
    'node 6 is offline: its data is being replicated to other nodes. Run `journal forget 6` when `journal nodes` reports that nothing is left, or that all its data is replicated elsewhere',
  );
  expect(formatDrainResult(6, [...others, { ...drained, alone: 2 }])).toMatch(
    /^the drain cannot proceed: 2 shards have their only replica on node 6\. Set journal\.replication_factor = 2 /,
  );
  expect(formatDrainResult(6, [drained])).toContain('the drain starts when one joins');
  const exitCode = (alone: number) => reportDrain(6, [...others, { ...drained, alone }], () => {});
  expect([exitCode(0), exitCode(2)]).toEqual([0, 1]);
});

it('names the next step for a node that is no longer needed', () => {
  const spare = {
    node: 2,
    mode: 'drains',
    segments: 4,
    isSpare: true,
    alone: 0,
    filesToRemove: 0,
    deadDisks: [],
  } as const;
  expect(describeNode({ ...spare, standing: 'live', shards: 0 })).toMatch(
    /^node 2 is drained: all its data is replicated elsewhere.* Stop it$/,
  );
  expect(describeNode({ ...spare, standing: 'live', shards: 1 })).toBe(
    'node 2 is draining: 4 segments, writer of 1 shards',
  );
  expect(describeNode({ ...spare, standing: 'gone', shards: 1 })).toBe(
    'node 2 is offline, and all its data is replicated elsewhere. It rejoins when it restarts; to remove it, run `journal forget 2`',
  );
});
