import { expect, it } from '@jest/globals';
import { resumeOffset } from '../src/contract/stream-checkpoint.js';
import type { ReadStream } from '../src/contract/stream-reader-interface.js';

/** The time of each message by offset; undefined for one that has expired or has another topic. */
const streamOf = (times: readonly (number | undefined)[]): ReadStream =>
  async function* (_filter, from) {
    for (const [position, publishedAtMs] of times.entries()) {
      if (publishedAtMs === undefined) continue;
      if (from instanceof Date ? publishedAtMs >= from.getTime() : position >= from.position)
        yield { topicName: 'a', payload: Buffer.alloc(0), properties: undefined, publishedAtMs, position };
    }
  };
const gone = undefined;

it.each([
  ['the same stream', [10, 20, 30, 40], 3],
  ['the same stream, whose clock went back', [10, 20, 30, 5], 3],
  ['a stream whose head has expired', [gone, gone, gone, 5, 40], 3],
  ['a new stream that is shorter', [50, 60], 0],
  ['a new stream that is longer', [50, 60, 70, 80], 0],
  ['a new stream with other topics in between', [50, gone, gone, 80], 0],
  ['a new stream that is empty', [], undefined],
  ['a stream that lost its tail and went on', [10, 50, 60, 70], 1],
  ['a stream that is in use again', [1, 2, 3, 4, 50], 4],
])('after offset 2 of time 30, %s resumes at the correct offset', async (_, times, offset) => {
  const checkpoint = { next: 3, last: { shard: 1, publishedAtMs: 30 } };
  expect(await resumeOffset(checkpoint, { filter: 'a', read: streamOf(times) })).toBe(offset);
});
