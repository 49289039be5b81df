import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { forgetAllHolders } from '../broker-election/claim-record.js';
import { expectRestart, UnreachableNodeTracker } from '../node-table/node-table.js';
import { readTopology } from './read-topology.js';

it('a metadata member stays in its zone while it is down', async () => {
  const meta = createMemoryMeta();
  const tracker = new UnreachableNodeTracker({ meta, clock: new ManualClock(), log: nullLogger, removed: () => [] });
  await tracker.expect({ node_id: 1, roles: ['meta'] }, 'a');
  await tracker.leave({ node_id: 1 });
  expect((await readTopology(meta, { voters: [1], learners: [] })).nodes).toEqual([
    { id: 1, isOnline: false, zone: 'a' },
  ]);
});

it('restored metadata does not expect a node that its original was restarting', async () => {
  const meta = createMemoryMeta();
  await expectRestart(meta, { nodeId: 4, roles: ['broker'] });
  expect((await readTopology(meta, undefined)).nodes).toHaveLength(1);
  await forgetAllHolders(meta);
  expect((await readTopology(meta, undefined)).nodes).toEqual([]);
});
