import { expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { AuditLog } from './audit-log.js';

const AUTHOR = { who: 'ann', from: 'host' };

it('pages through bursts and pauses in order, and reads little more than each page', async () => {
  const [meta, clock] = [createMemoryMeta(), new ManualClock()];
  const log = new AuditLog(meta, clock);
  for (let index = 0; index < 1200; index++) {
    clock.advance(index % 500 === 0 ? 86_400_000 : index % 3);
    await log.add({ ...AUTHOR, what: `change ${index}` }, index % 40 === 0 ? 'publish' : 'change');
  }
  const stored = (await meta.range({ prefix: 'dashboard/' })).kvs.map(({ key }) => key.split('/')[2]);
  const range = meta.range.bind(meta);
  let entriesRead = 0;
  jest.spyOn(meta, 'range').mockImplementation(async (...given) => {
    const result = await range(...given);
    entriesRead += result.kvs.length;
    return result;
  });
  const ids: string[] = [];
  for (let page = 0; page < 13; page++) {
    entriesRead = 0;
    ids.push(...(await log.newest(100, ids.at(-1))).map(({ id }) => id));
    expect(entriesRead).toBeLessThan(400);
  }
  expect(ids).toEqual(stored.sort().reverse());
});

it('writes an entry although pruning fails, or its member was just removed', async () => {
  const meta = createMemoryMeta();
  const log = new AuditLog(meta, new ManualClock());
  jest.spyOn(meta, 'transact').mockRejectedValueOnce(new MetaError('REMOVED', 'This node was removed.'));
  jest.spyOn(meta, 'range').mockRejectedValueOnce(new MetaError('DEADLINE', 'No response.'));
  await log.add({ ...AUTHOR, what: 'removed node 1' });
  expect(await log.newest(10)).toMatchObject([{ what: 'removed node 1' }]);
});

/** Adds the entries of concurrent publishes. */
const publishes = (log: AuditLog, count: number) =>
  Array.from({ length: count }, (_, index) => log.add({ ...AUTHOR, what: `published ${index}` }, 'publish'));

it('writes concurrent publishes together, and fails only the batch that the metadata refuses', async () => {
  const [meta, clock] = [createMemoryMeta(), new ManualClock()];
  const transact = jest.spyOn(meta, 'transact').mockRejectedValueOnce(new MetaError('NO_SPACE', 'disk full'));
  const outcomes = await Promise.allSettled([130, 120].flatMap((count) => publishes(AuditLog.of(meta, clock), count)));
  expect(transact.mock.calls.map(([{ then }]) => then.length)).toEqual([100, 100, 50]);
  expect(outcomes.findLastIndex(({ status }) => status === 'rejected')).toBe(99);
  expect(await new AuditLog(meta, clock).newest(1000)).toHaveLength(150);
});

it('keeps the limit of publishes with a second node whose clock is behind, and does not read from the start', async () => {
  const meta = createMemoryMeta();
  const [ahead, behind] = [new ManualClock(), new ManualClock()];
  ahead.advance('1h');
  const logs = [new AuditLog(meta, behind), new AuditLog(meta, ahead)];
  const range = jest.spyOn(meta, 'range');
  const stored = async () => (await meta.range({ prefix: 'dashboard/publishes/' }, { limit: 1 })).count;
  for (let round = 0; round < 60; round++) {
    for (const clock of [ahead, behind]) clock.advance('1s');
    await Promise.all(logs.flatMap((log) => publishes(log, 90)));
  }
  expect(range.mock.calls.some(([, options]) => /\d-/.test(options?.after ?? ''))).toBe(true);
  expect(await stored()).toBeGreaterThanOrEqual(1000);
  expect(await stored()).toBeLessThan(1500);
});
