import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, MemoryShards } from '@robustmq/storage-adapter';
import { KillableStorage } from '../../testing/crash-simulating-stores.js';
import { CompactedShardCache, type MirroredShardOptions } from './compacted-shard-cache.js';

type OwnRecords = MirroredShardOptions['ownRecords'];

/** Starts two brokers. Each records the updates of its mirror. */
async function twoBrokers(ownRecords: OwnRecords) {
  const clock = new ManualClock();
  const shards = new MemoryShards();
  const start = async () => {
    const storage = new KillableStorage(new MemoryShardStorage({ clock, shards }));
    const id = await storage.createShard('mirrored', { cleanup: 'keep' }); // like a shard before compaction
    const told: string[] = [];
    const mirror = {
      onRecord: ({ key, payload }: { key: string; payload: Buffer }) => void told.push(`${key}=${payload}`),
      onPage: () => {},
      onStored: (change: string) => void told.push(`${change} is kept`),
      onFailed: (change: string) => void told.push(`${change} failed`),
    };
    const deps = { storage, clock, logger: nullLogger, losses: { messagesLost: () => {} } };
    const options = { recordsAre: 'numbers', unusedKey: '#', ownRecords, mirror };
    const shard = new CompactedShardCache<string>(deps, await storage.describeShard(id), options);
    await shard.load();
    return { shard, told, storage };
  };
  return { clock, one: await start(), other: await start() };
}

function put(shard: CompactedShardCache<string>, key: string, value: string): void {
  shard.append({ key, payload: Buffer.from(value) }, `${key}=${value}`);
}

it('contains what peers wrote before the shard was shared, even if its own broker wrote later', async () => {
  const { clock, one, other } = await twoBrokers('whenStored');
  put(other.shard, 'a', '1');
  await clock.advanceAndSettle(1);
  put(one.shard, 'b', '2');
  await clock.advanceAndSettle(1);
  one.shard.share();
  await one.shard.caughtUp();
  expect(one.told).toContain('a=1');
  one.shard.unshare();
});

it.each<[OwnRecords, string[]]>([
  ['whenStored', ['a=new', 'a=new is kept', 'b=1']],
  ['inOffsetOrder', ['a=new is kept', 'a=old', 'b=1', 'a=new']],
])(
  'gets records of its broker %s, and never an older record of a key after a newer one',
  async (ownRecords, expected) => {
    const { clock, one, other } = await twoBrokers(ownRecords);
    let goOn = () => {};
    one.storage.readsHeldOf = 'mirrored';
    one.storage.readsWaitFor = new Promise((resolve) => {
      goOn = resolve;
    });
    one.shard.share();
    put(other.shard, 'a', 'old');
    put(other.shard, 'b', '1');
    await clock.advanceAndSettle(1);
    put(one.shard, 'a', 'new');
    await clock.advanceAndSettle(1);
    goOn();
    await one.shard.caughtUp();
    expect(one.told).toEqual(expected);
    one.shard.unshare();
  },
);
