// Tests how a shard change recognizes its own first attempt after a lost response.

import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { encodeRecord, JOURNAL_KEYS, type SegmentRecord } from '../model/meta-records.js';
import { JournalMetadataStore } from './journal-metadata-store.js';

const first: SegmentRecord = { epoch: 1, state: 'open', base: 0, generation: 0, replicas: [] };
const next: SegmentRecord = { ...first, epoch: 2 };

async function createShard() {
  const meta = createMemoryMeta({ clock: new ManualClock() }).connect();
  const registry = new JournalMetadataStore(meta, 1);
  const shard = { name: 's', config: { cleanup: 'keep' }, epoch: 2, logStart: 0 } as const;
  const from = await registry.createShard(shard, first);
  if (!from) throw new Error('the name is taken');
  const change = { from, to: from.record, put: [next], drop: [first], tombstones: [] };
  return { meta, registry, from, change };
}

it('recognizes its own earlier change, even if the shard record is unchanged', async () => {
  const { registry, change } = await createShard();
  const done = await registry.change(change);
  expect(await registry.change(change)).toEqual(done);
});

it("does not mistake another writer's change with the same shard record for its own", async () => {
  const { meta, registry, from, change } = await createShard();
  await meta.put(JOURNAL_KEYS.shard('s'), encodeRecord(from.record));
  await expect(registry.change(change)).rejects.toMatchObject({ code: 'FENCED' });
  expect((await registry.segmentsOf(from.record.uid)).map(({ record }) => record)).toEqual([first]);
});
