import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { allocateNodeId, resetJoinedNodes } from '../join/joined-nodes.js';
import { readDecommission, recordDecommission } from '../node-table/decommission-record.js';
import { NODE_KEYS } from '../node-table/node-keys.js';
import { readNodeRows } from '../node-table/node-table.js';
import { DepartedNodeCleanup } from './departed-node-cleanup.js';
import { removeLostNodes } from './node-removal.js';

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
      await cleanup.run(await readNodeRows(meta));
      await clock.advanceAndSettle(waitMs);
      await cleanup.run(await readNodeRows(meta));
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

it('deletes the settings of a decommissioned broker at once, and those of a stopped one after forget_after', async () => {
  const { meta, join, keys, waitAndCleanUp } = cluster();
  const { prefix } = NODE_KEYS.settings;
  const record = { source: 'own', hasFile: true, supplies: [], digests: {}, retention: {}, restartRequired: [] };
  for (const name of ['removed', 'stopped'])
    await meta.put(prefix + (await join(name)), JSON.stringify({ ...record, storesData: false }));
  const recorded = async () => (await keys()).filter((key) => key.startsWith(prefix));
  await recordDecommission(meta, 1001, 'removed');
  await waitAndCleanUp(0);
  expect(await recorded()).toEqual([`${prefix}1002`]);
  await waitAndCleanUp();
  expect(await recorded()).toEqual([]);
});

it('deletes every key of a removed node with a configured id, except the one that keeps it out', async () => {
  const { meta, keys, waitAndCleanUp } = cluster();
  for (const { prefix, deletedBy } of Object.values(NODE_KEYS))
    if (deletedBy !== 'owner' && prefix !== NODE_KEYS.lost.prefix) await meta.put(`${prefix}3`, '1');
  await waitAndCleanUp();
  expect(await keys()).toContain('mqtt/bridges/nodes/3');
  await recordDecommission(meta, 3, 'removed');
  await waitAndCleanUp();
  expect(await keys()).toEqual(['decommissioned-nodes/3']);
});

it('finishes the removal of a joined journal node, and leaves another to its operator', async () => {
  const { meta, join, keys, waitAndCleanUp } = cluster();
  for (const id of [3, await join('replaced', 'journal')]) {
    await meta.put(`journal/nodes/${id}`, JSON.stringify({ incarnation: 'a' }));
    await recordDecommission(meta, id, 'removed');
  }
  await waitAndCleanUp();
  expect(await keys()).toEqual([
    'decommissioned-nodes/1001',
    'decommissioned-nodes/3',
    'join/next-id',
    'journal/nodes/3',
  ]);
});

it('leaves no key of a lost node, once its sessions are adopted', async () => {
  const { meta, keys, waitAndCleanUp } = cluster();
  for (const name of ['settings', 'bridges', 'fence', 'clockSteps'] as const)
    await meta.put(`${NODE_KEYS[name].prefix}3`, '1');
  await meta.put('mqtt/epochs/7', JSON.stringify({ node: 3, fenced: true }));
  await waitAndCleanUp();
  await removeLostNodes(meta, [3]);
  await waitAndCleanUp();
  expect(await keys()).toEqual(['clock-steps/3', 'lost-nodes/3', 'mqtt/epochs/7', 'mqtt/fences/3']);
  await meta.delete({ key: 'mqtt/epochs/7' });
  await waitAndCleanUp();
  expect(await keys()).toEqual([]);
});
