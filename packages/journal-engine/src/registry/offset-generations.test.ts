import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { type Offset, parseShardId } from '@robustmq/storage-adapter';
import { GroupOffsets } from './group-offsets.js';

const at = (offset: number) => [{ shard: parseShardId('orders'), offset: offset as Offset }];

it('refuses a commit of an earlier generation while a commit of a later one is pending', async () => {
  const offsets = new GroupOffsets(createMemoryMeta().connect(), new ManualClock(), 0);
  const later = offsets.commit('group', at(20), 2);
  const older = offsets.commit('group', at(10), 1);
  await expect(older).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
  await later;
  expect(await offsets.committed('group')).toEqual(at(20));
});
