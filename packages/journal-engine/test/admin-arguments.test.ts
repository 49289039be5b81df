import { expect, it, jest } from '@jest/globals';
import * as client from '../src/client/index.js';

const meta = { range: jest.fn() } as never;
const deps = {} as never;
const loss = { nodes: [2], survivor: 1, nowMs: 1 };
const identity = { clusterName: 'c', nodeId: 1 };

it.each<[string, (wrong: never) => Promise<unknown>]>([
  ['meta', client.listJournalNodes],
  ['meta', client.highestReplicationFactor],
  ['meta', client.lostRanges],
  ['mode', (mode) => client.setJournalNodeMode(meta, 1, mode)],
  ['node', (node) => client.excludeJournalNode(meta, node)],
  ['node', (node) => client.forgetJournalNode(meta, node)],
  ['update', (update) => client.updateReplicationPolicy(meta, update)],
  ['nodes', (nodes) => client.previewNodeLoss(meta, { ...loss, nodes })],
  ['nowMs', (nowMs) => client.declareNodesLost(meta, { ...loss, nowMs })],
  [
    'directory',
    (directory) => client.restoreJournal(meta, { ...identity, directory, replicationFactor: 1, from: [] }, deps),
  ],
  ['directories', (directories) => client.inspectJournal({ ...identity, directories }, deps)],
  ['options', (wrong) => client.repairJournal(wrong, deps)],
])('an administration function names a wrong %s', async (name, call) => {
  for (const wrong of [undefined, '', [null]])
    await expect(call(wrong as never)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(name),
    });
});
