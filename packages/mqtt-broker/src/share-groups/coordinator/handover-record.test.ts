import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { HandoverRecord } from './handover-record.js';

const name = { group: 'g', filter: 'jobs' };

it('skips no message of a renumbered shard, or at an offset that the log has reused', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const start = async (ids: string[], ends: number[]) => {
    const record = new HandoverRecord(meta, { tenant: 't', clock, logger: nullLogger, shards: { ids: ids as never } });
    await record.load(ends);
    return record;
  };
  const backlog = { name, progressForSuccessor: () => ({ to: [9, 5], left: [[], [1, 4]] }) };
  await (await start(['a', 'b'], [9, 9])).leave({
    owners: () => [backlog as never],
    hasAllCursors: true,
    isReleased: () => false,
  });
  await start(['b', 'c'], [3, 9]);
  const settled = (await start(['b', 'c'], [9, 9])).of(name);
  expect([0, 1].map((shard) => settled.from({ shard, offset: 0 }))).toEqual([
    { to: 3, left: [1] },
    { to: 0, left: [] },
  ]);
});

it('stores 250,000 scattered open offsets, in a form that an earlier release reads as no progress', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const deps = { tenant: 't', clock, logger: nullLogger, shards: { ids: ['a'] as never }, mayPack: () => true };
  const left = Array.from({ length: 250_000 }, (_, i) => 1e9 + 1000 * i + (((i * i) % 99_991) % 1000));
  const backlog = { name, progressForSuccessor: () => ({ to: [2e9], left: [left.toReversed()] }) };
  const record = new HandoverRecord(meta, deps);
  await record.load([2e9]);
  await record.leave({ owners: () => [backlog as never], hasAllCursors: true, isReleased: () => false });
  await record.load([2e9]);
  expect(record.of(name).from({ shard: 0, offset: 0 }).left.join() === left.join()).toBe(true);
  expect(JSON.parse(String((await meta.get('mqtt/t/handed-ahead'))?.value))['g/jobs']).toMatchObject({
    to: [],
    left: [],
  });
});
