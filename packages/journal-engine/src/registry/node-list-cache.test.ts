import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { encodeRecord, JOURNAL_KEYS } from '../model/meta-records.js';
import { NodeListCache } from './node-list-cache.js';

const disk = (incarnation: string) => ({ incarnation, directory: `/${incarnation}` });
const live = (incarnation: string, open: number) => ({ incarnation, freeBytes: 100 * 1024 ** 3, leads: 0, open });

it('spreads segments that open concurrently across all disks of a node, before the node reports them', async () => {
  const meta = createMemoryMeta().connect();
  const tell = async (open: number) => {
    const disks = [live('a', open), live('b', open)];
    await meta.put(JOURNAL_KEYS.liveNode(2), encodeRecord({ ...live('a', open), disks }));
  };
  await meta.put(JOURNAL_KEYS.node(2), encodeRecord({ incarnation: 'a', disks: [disk('a'), disk('b')] }));
  await tell(0);
  const directory = new NodeListCache(meta);
  const next = async () => (await directory.place({ node: 1, incarnation: 'own' }, 2))?.[1]?.incarnation;
  expect([await next(), await next(), await next()]).toEqual(['a', 'b', 'a']);
  await tell(2);
  expect([await next(), await next()]).toEqual(['a', 'b']);
});
