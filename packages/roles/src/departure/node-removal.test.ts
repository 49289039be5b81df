import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { readDecommission } from '../node-table/decommission-record.js';
import { advanceRemoval, type Removal, removalSteps } from './node-removal.js';

const member: Removal = { node: 3, progress: undefined, isMember: true, hasReplicasToMove: false };
const running = { isStopping: false, clients: 5 };

it.each<[Partial<Removal>, string]>([
  [{ hasReplicasToMove: true }, 'drainJournal removeMember excludeNode awaitReplicas'],
  [{ isMember: false, progress: 'removed' }, 'unregister'],
  [{ running, hasReplicasToMove: true }, 'drainJournal awaitReplicas'],
  [{ running, progress: 'begun' }, 'drainClients removeMember awaitStop'],
  [{ running, progress: 'begun', isMember: false }, 'stop awaitStop'],
  [{ running: { ...running, isStopping: true }, progress: 'removed' }, 'awaitStop'],
])('%j: %s', (state, steps) => {
  expect(removalSteps({ ...member, ...state }).join(' ')).toBe(steps);
});

it('a node may restart until it has left the members', async () => {
  const meta = createMemoryMeta();
  const refusal = new Error('no leader');
  await expect(advanceRemoval(member, { meta, removeMember: () => Promise.reject(refusal) })).rejects.toBe(refusal);
  expect(await readDecommission(meta, 3)).toBe('begun');
  expect(await advanceRemoval({ ...member, progress: 'begun' }, { meta, removeMember: async () => {} })).toBe('done');
  expect(await readDecommission(meta, 3)).toBe('removed');
});
