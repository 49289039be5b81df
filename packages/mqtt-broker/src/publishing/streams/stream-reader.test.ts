import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, type ShardId } from '@robustmq/storage-adapter';
import { resolveStreamPolicies } from '../../storage/log/stream-config-parser.js';
import { StreamShards } from '../../storage/log/stream-shards.js';
import { StreamReader } from './stream-reader.js';

it('lists the filter of a change in progress, under which other brokers may already append', () => {
  const withFilter = (filter: string) =>
    resolveStreamPolicies([`sensors ${filter}`]).map((stream) => ({ ...stream, shard: 0 }));
  const streams = new StreamShards();
  streams.active = withFilter('sensors/public/#');
  streams.next = withFilter('sensors/#');
  const clock = new ManualClock();
  const reader = new StreamReader({
    storage: new MemoryShardStorage({ clock }),
    clock,
    logger: nullLogger,
    streams,
    ids: ['sensors' as ShardId],
    erasures: () => 0,
    knownEndOf: () => 0,
    waitForGrowth: async () => {},
    onLost: () => {},
  });
  expect(reader.streams()).toMatchObject([{ topicFilters: ['sensors/public/#', 'sensors/#'] }]);
});
