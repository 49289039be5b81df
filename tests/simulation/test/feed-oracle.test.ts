import { expect, it } from '@jest/globals';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { checkOmissions } from '../src/brokers/feed-oracle.js';

it('leaves watch() with options working, on which presence depends', async () => {
  await using storage = new MemoryShardStorage();
  checkOmissions(storage, { broker: () => undefined, violate: () => {}, streamsChange: false });
  const shard = await storage.createShard('s', { cleanup: 'keep' });
  await storage.append(shard, [{ payload: Buffer.from('first') }]);
  const ends = storage.watch(shard, { signal: new AbortController().signal });
  expect(await ends.next()).toEqual({ done: false, value: 1 });
  await ends.return?.();
});
