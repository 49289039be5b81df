import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { forgetAllHolders } from '../broker-election/claim-record.js';
import { ExpectedNodes, expectRestart } from '../node-table/expected-nodes.js';
import { readNodeRows } from '../node-table/node-table.js';
import { readTopology } from './read-topology.js';

it('a metadata member stays in its zone while it is down', async () => {
  const meta = createMemoryMeta();
  const tracker = new ExpectedNodes({ meta, clock: new ManualClock(), log: nullLogger, removed: () => [] });
  await tracker.expect({ nodeId: 1, roles: ['meta'], addresses: {}, zone: 'a' });
  await tracker.leave({ nodeId: 1, roles: ['meta'] });
  expect((await readTopology(meta, await readNodeRows(meta), { voters: [1], learners: [] })).nodes).toEqual([
    { id: 1, isOnline: false, zone: 'a' },
  ]);
});

it('restored metadata does not expect a node that its original was restarting', async () => {
  const meta = createMemoryMeta();
  await expectRestart(meta, { nodeId: 4, roles: ['broker'], addresses: {} });
  expect((await readTopology(meta, await readNodeRows(meta), undefined)).nodes).toHaveLength(1);
  await forgetAllHolders(meta);
  expect((await readTopology(meta, await readNodeRows(meta), undefined)).nodes).toEqual([]);
});
