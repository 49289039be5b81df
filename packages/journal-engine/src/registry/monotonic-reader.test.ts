import { expect, it } from '@jest/globals';
import type { RangeOptions } from '@robustmq/meta-raft/client';
import { MonotonicReader } from './monotonic-reader.js';

it('asks the quorum for the first read, and again only if a member returns an older revision', async () => {
  const revisions = [5, 5, 7, 6, 8, 8];
  const consistencies: string[] = [];
  const range = (_selector: unknown, { consistency = 'linearizable' }: RangeOptions = {}) => {
    consistencies.push(consistency);
    return Promise.resolve({ revision: revisions.shift() ?? 0, kvs: [], count: 0 });
  };
  const reader = new MonotonicReader({ range });
  const seen = [];
  for (let read = 0; read < 5; read++) seen.push((await reader.range({ prefix: 'a/' })).revision);
  expect(seen).toEqual([5, 5, 7, 8, 8]);
  const [quorum, local] = ['linearizable', 'serializable'];
  expect(consistencies).toEqual([quorum, local, local, local, quorum, local]);
});
