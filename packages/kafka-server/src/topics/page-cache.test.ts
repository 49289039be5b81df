import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { PageCache } from './page-cache.js';
import type { Topic, TopicDeps } from './topic-directory.js';

it('a fetch does not wait behind pipelined ones, which are all served in turn', async () => {
  const clock = new ManualClock();
  const started: number[] = [];
  const read = (_: Topic, from: number) => {
    started.push(from);
    return new Promise((resolve) => clock.setTimer(1, () => resolve({ records: [], next: from + 1, bytes: 1 })));
  };
  const deps = { clock, streams: { read }, stats: { readBytes: 0 } } as unknown as TopicDeps; // no other member is read
  const topic = { id: 'a', partitions: 1 } as unknown as Topic; // likewise
  const pages = new PageCache(deps);
  const reads = [10, 20, 30, 0].map((from) => pages.read(topic, from, { isPipelined: from > 0 }));
  expect(started).toEqual([10, 0]);
  for (let step = 0; step < 3; step++) await clock.advanceAndSettle(1);
  expect((await Promise.all(reads)).map(({ from }) => from)).toEqual([10, 20, 30, 0]);
});
