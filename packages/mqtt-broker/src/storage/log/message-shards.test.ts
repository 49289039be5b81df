import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { resolveEngineOptions } from '../../engine/contract/engine-options.js';
import { openMessageShards } from './message-shards.js';

describe('The size limit of each message shard', () => {
  it.each([
    [{}, [undefined]],
    [{ messageRetentionTotalBytes: 1000 }, [1000]],
    [{ messageRetentionTotalBytes: 1000, messageShards: 4 }, [250, 250, 250, 250]],
    [{ messageRetentionBytes: 1000 }, [16_000]],
    [{ messageRetentionBytes: 1000, messageShards: 2 }, [1000, 1000]],
    [{ messageRetentionBytes: 1000, messageRetentionTotalBytes: 5000 }, [5000]],
    [{ messageRetentionBytes: 100, messageRetentionTotalBytes: 5000 }, [1600]],
  ])('with %j is %j', async (given, expected) => {
    const storage = new MemoryShardStorage({ clock: new ManualClock() });
    const { ids } = await openMessageShards(resolveEngineOptions(given), { storage, otherStorages: [] });
    const shards = await Promise.all(ids.map((id) => storage.describeShard(id)));
    expect(shards.map(({ config }) => config.retentionBytes)).toEqual(expected);
  });
});
