import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { declareNodesLost, inspectJournal, restoreJournal } from '../src/client/index.js';
import { mountJournalService, startJournal } from '../src/index.js';

const directory = '/dev/null/journal';
const deps = { storage: new MemoryShardStorage(), clock: new ManualClock(), rpc: { mount() {} } };

it.each<[string, () => unknown]>([
  ['leftAlone: use twoNodePolicy', () => startJournal(Object({ directory, leftAlone: 'goes on' }))],
  ['replicationFactor', () => startJournal({ directory }, Object({ replicationFactor: 3 }))],
  [
    'onLeft: use onShardReleased',
    () => mountJournalService({ clusterName: 'a', nodeId: 1 }, Object({ ...deps, onLeft() {} })),
  ],
  ['secret', () => mountJournalService(Object({ clusterName: 'a', nodeId: 1, secret: 's' }), deps)],
  ['dryRun', () => declareNodesLost(createMemoryMeta(), Object({ nodes: [2], survivor: 1, nowMs: 0, dryRun: true }))],
])('refuses the option %s', async (text, call) => {
  await expect((async () => await call())()).rejects.toThrow(`has no option ${text}`);
});

it('the offline calls use the file system by default', async () => {
  const path = await mkdtemp(join(tmpdir(), 'journal-offline-'));
  await using _files = { [Symbol.asyncDispose]: () => rm(path, { recursive: true }) };
  const [meta, identity] = [createMemoryMeta(), { clusterName: 'a', nodeId: 1 }];
  await restoreJournal(meta, { ...identity, directory: path, replicationFactor: 1, from: [] });
  expect(await inspectJournal({ ...identity, directories: [path] }, { meta })).toMatchObject([{ files: [], lost: [] }]);
});
