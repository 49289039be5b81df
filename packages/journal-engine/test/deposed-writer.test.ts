// Tests a writer that has been deposed but has not learned of it yet.

import { afterEach, expect, it } from '@jest/globals';
import { decodeShard, encodeRecord, JOURNAL_KEYS } from '../src/model/meta-records.js';
import { RealNodes } from './real-nodes.js';
import { texts } from './simulated-journal.js';

let nodes: RealNodes;
afterEach(() => nodes.close());

it('redirects a producer whose appends the new writer accepted, instead of reporting a sequence gap', async () => {
  nodes = await RealNodes.start([1, 2, 3], {});
  const { storage } = nodes.journalOf(1);
  const shard = await storage.createShard('s', { cleanup: 'keep' });
  const append = (sequence: number) =>
    storage.append(shard, texts(`${sequence}`), { producer: { id: 'p', epoch: 1, sequence } });
  await append(0);
  await expect(append(2)).rejects.toMatchObject({ code: 'SEQUENCE_GAP' }); // it still writes the shard

  const key = JOURNAL_KEYS.shard('s');
  const { value } = (await nodes.meta.get(key)) ?? { value: Buffer.alloc(0) };
  await nodes.meta.put(key, encodeRecord({ ...decodeShard(key, value), writer: { node: 2, token: 'another' } }));

  await expect(append(2)).rejects.toMatchObject({ code: 'NOT_LEADER' });
});

it('ends a local follower when its shard moves to another node', async () => {
  nodes = await RealNodes.start([1, 2, 3], {});
  const journal = nodes.journalOf(1);
  const shard = await journal.storage.createShard('s');
  await journal.storage.append(shard, texts('a'));
  const records = journal.storage.follow(shard);
  await records.next();
  await Promise.all([expect(records.next()).rejects.toMatchObject({ code: 'NOT_LEADER' }), journal.handOver()]);
});
