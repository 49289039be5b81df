import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { estimateHistory } from './estimate-history.js';

it('does not date the offsets that compaction has emptied', async () => {
  const clock = new ManualClock();
  await using storage = new MemoryShardStorage({ clock });
  const shard = await storage.createShard('mqtt/default/messages/0', { cleanup: 'delete' });
  await storage.append(shard, [{ payload: Buffer.from('delivered') }, { payload: Buffer.from('queued') }]);
  await storage.reclaimRecords(shard, { bounds: [0, 1], examinedTo: 2, urgency: 'routine' });
  clock.advance(1);
  const deps = { storage, clock, tenant: 'default', messageRetentionMs: 60_000 };
  expect((await estimateHistory(clock.wallTime(), deps))?.ends).toEqual({ [shard]: [[clock.wallTime(), 2]] });
});
