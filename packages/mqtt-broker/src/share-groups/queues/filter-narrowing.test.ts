import { expect, it } from '@jest/globals';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { deletedBy } from './filter-narrowing.js';

it.each([
  ['before the change', 1_000, true],
  ['after the change, at a reused offset', 8_000, false],
  ['while the clock was a day ahead', 86_400_000, true],
])('decides whether a job is deleted that was published %s', (_, publishedAtMs, isDeleted) => {
  const selects = deletedBy([{ from: 'jobs/#', to: 'jobs/eu', ends: [10], atMs: 5_000 }], { wallTime: () => 9_000 });
  const job = { topicName: 'jobs/us', publishedAtMs } as OutgoingMessage; // no other field is read
  expect(selects(job, { shard: 0, offset: 3 })).toBe(isDeleted);
});
