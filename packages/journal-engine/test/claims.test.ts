// Tests compatibility with claims stored by an earlier version.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { parseOffset, type ShardStorage, type StorageError } from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import { startJournal } from '../src/start-journal.js';

const record = (text: string) => ({ payload: Buffer.from(text) });
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'resolved',
    ({ code }: StorageError) => code,
  );

async function textsOf(storage: ShardStorage, shard: Parameters<ShardStorage['read']>[0]): Promise<string[]> {
  const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 100, maxBytes: 1e6 });
  return records.map(({ payload }) => payload.toString());
}

describe('claims', () => {
  it('of an earlier version stay valid, and can be extended with concurrent writers', async () => {
    const disk = new SimDisk(createPrng('claims'));
    const meta = createMemoryMeta({ clock: systemClock });
    const start = () =>
      startJournal(
        { directory: 'data', offsetCommitIntervalMs: 0 },
        { disk, clock: systemClock, meta: meta.connect() },
      );
    const before = await start();
    const shard = await before.storage.createShard('shard', { cleanup: 'keep' });
    await before.storage.append(shard, [record('old')]);
    await before.close();

    const client = meta.connect();
    const key = 'journal/shards/shard';
    const { claims: _, ...kept } = JSON.parse((await client.get(key))?.value.toString() ?? '');
    await client.put(key, Buffer.from(JSON.stringify({ ...kept, claimedEpoch: 5 })));
    await client.put('journal/claimed-epoch', Buffer.from('5'));
    await client.delete({ key: 'journal/claims' });
    await client.put('journal/newest-offsets', Buffer.alloc(0));
    await client.put('journal/offsets/group/shard', Buffer.from('1'));

    const journal = await start();
    const { claims } = journal;
    const one = claims.storageOf(5);
    const named = claims.storageOf(undefined);
    expect(await codeOf(named.claim({ writer: 'broker/1', epoch: 4 }))).toBe('CLAIM_FENCED');
    await named.claim({ writer: 'broker/1', epoch: 6 });
    expect(await named.committedOffsets('group')).toEqual([{ shard, offset: 1 }]);
    await one.append(shard, [record('one')]);
    await named.append(shard, [record('named')], { ifEnd: parseOffset(2) });
    await one.commitOffsets('group', [{ shard, offset: parseOffset(2) }], { generation: 1 });
    await named.commitOffsets('group', [{ shard, offset: parseOffset(3) }], { generation: 2 });
    const another = await named.createShard('another', { cleanup: 'keep' });
    expect(await codeOf(claims.storageOf(4).append(another, [record('late')]))).toBe('CLAIM_FENCED');
    expect(await codeOf(claims.storageOf({ writer: 'broker/1', epoch: 5 }).append(another, [record('late')]))).toBe(
      'CLAIM_FENCED',
    );
    expect(await textsOf(journal.storage, shard)).toEqual(['old', 'one', 'named']);
    await journal.close();
  });
});
