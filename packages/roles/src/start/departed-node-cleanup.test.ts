import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { allocateNodeId, resetJoinedNodes } from '../join/joined-nodes.js';
import { readDecommission, recordDecommission } from '../node-table/decommission-record.js';
import { DepartedNodeCleanup } from './departed-node-cleanup.js';

function cluster() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const cleanup = new DepartedNodeCleanup({ meta, sessions: meta, clock, log: nullLogger, forgetAfterMs: 1000 });
  return {
    meta,
    join: (directoryId: string, role = 'broker') =>
      allocateNodeId(meta, { directoryId, address: 'a:1', roles: [role] }, []),
    keys: async () => (await meta.range({ prefix: '' })).kvs.map(({ key }) => key),
    waitAndCleanUp: async (waitMs = 1000) => {
      await cleanup.run(new Set());
      await clock.advanceAndSettle(waitMs);
      await cleanup.run(new Set());
    },
  };
}

it('200 brokers get distinct ids, and leave no key behind', async () => {
  const { meta, join, keys, waitAndCleanUp } = cluster();
  const ids = new Set<number>();
  for (let broker = 0; broker < 200; broker++) {
    const id = await join(`directory ${broker}`);
    ids.add(id);
    for (const prefix of ['expected-nodes/', 'node-zones/', 'mqtt/fences/', 'memory-alarms/', 'clock-steps/'])
      await meta.put(prefix + id, '1');
    await waitAndCleanUp();
  }
  expect([ids.size, await keys()]).toEqual([200, ['join/next-id']]);
});

it('keeps a journal node, a broker that has just left, and one whose sessions are not adopted', async () => {
  const { meta, join, keys, waitAndCleanUp } = cluster();
  await join('journal', 'journal');
  await meta.put('mqtt/epochs/7', JSON.stringify({ node: await join('with sessions'), fenced: true }));
  await waitAndCleanUp();
  await join('recent');
  await waitAndCleanUp(999);
  expect(await keys()).toEqual(expect.arrayContaining([1001, 1002, 1003].map((id) => `join/nodes/${id}`)));
});

it('an id is kept for its directory, skips those of operators, and moves on after a restore', async () => {
  const { meta, join } = cluster();
  await meta.put('journal/nodes/1001', '{}');
  expect([await join('one'), await join('one')]).toEqual([1002, 1002]);
  await resetJoinedNodes(meta, { keepsNodes: true });
  expect(await join('other')).toBe(101_003);
});

it('keeps the record of a decommissioned broker until forget_after', async () => {
  const { meta, join, keys, waitAndCleanUp } = cluster();
  const id = await join('removed');
  await recordDecommission(meta, id, 'removed');
  await waitAndCleanUp(999);
  expect(await readDecommission(meta, id)).toBe('removed');
  await waitAndCleanUp(1);
  expect(await keys()).toEqual(['join/next-id']);
});
