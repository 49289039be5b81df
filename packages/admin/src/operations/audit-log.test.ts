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
  jest.spyOn(meta, 'put').mockRejectedValueOnce(new MetaError('REMOVED', 'This node was removed.'));
  jest.spyOn(meta, 'range').mockRejectedValueOnce(new MetaError('DEADLINE', 'No response.'));
  await log.add({ ...AUTHOR, what: 'removed node 1' });
  expect(await log.newest(10)).toMatchObject([{ what: 'removed node 1' }]);
});
