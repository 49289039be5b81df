import { expect, it } from '@jest/globals';
import { worthwhileRuns } from './level-garbage.js';

/** Each extent is its garbage and its live bytes. A run is its first extent and the one after its last. */
it.each([
  ['adds up small extents', '4/0 0/1 4/0 0/1 4/0', [[0, 5]]],
  ['leaves too little garbage', '4/0 0/1 4/0', []],
  ['does not rewrite a large shard for little garbage', '100/0 0/50 4/0', [[0, 1]]],
  ['leaves a shard that is mostly live', '10/21 10/20', [[1, 2]]],
])('%s', (_, text, expected) => {
  const extents = text.split(' ').map((one, index) => {
    const [garbageBytes = 0, liveBytes = 0] = one.split('/').map(Number);
    return { gte: Buffer.of(index), lt: Buffer.of(index + 1), garbageBytes, liveBytes };
  });
  const runs = worthwhileRuns(extents, { bytesMin: 10, liveRatioMax: 2 });
  expect(runs.map(({ gte, lt }) => [gte[0], lt[0]])).toEqual(expected);
});
