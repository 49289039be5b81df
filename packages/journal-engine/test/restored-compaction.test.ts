// Tests restoring a journal from a directory whose node died during compaction.

import { expect, it } from '@jest/globals';
import { restoreJournal } from '../src/lost-nodes/restore-journal.js';
import { SimulatedJournal } from './simulated-journal.js';

const KEYS = 40;

it('has every key, however much of the compacted segment was written', async () => {
  const world = new SimulatedJournal({ segmentBytes: 1024 * 1024, compactSegmentBytes: 1024 * 1024 });
  const { disk, clock, meta } = world;
  const old = await world.start();
  const shard = await old.storage.createShard('s', { cleanup: 'compact' });
  for (let i = 0; i < KEYS; i++)
    await old.storage.append(shard, [{ key: `k${i}`, payload: Buffer.alloc(100 * 1024, i) }]);
  await old.checkpoint();
  const died = new Promise<void>((resolve) => {
    let writes = 0;
    disk.before = ({ kind, path }) => {
      if (kind !== 'write' || !path.includes('-0001.log') || ++writes < 2) return undefined;
      disk.before = undefined;
      disk.kill();
      resolve();
      return new Promise(() => {}); // the process does nothing more
    };
  });
  void old.runMaintenance();
  await died;

  const options = { directory: '/restored', clusterName: 'robustmq', nodeId: 2, replicationFactor: 1 };
  const from = [{ segments: '/data/segments', wal: '/data/wal' }];
  const restored = await restoreJournal(meta.connect(), { ...options, from }, { disk, clock });
  expect(restored).toMatchObject({ records: KEYS, lost: [] });
});
