import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { ackQuorum, committedOf, fenceQuorum } from './quorum.js';

describe('a replica set', () => {
  it('acknowledges with a majority, and fences enough replicas to overlap with it', () => {
    expect([1, 2, 3, 4, 5].map(ackQuorum)).toEqual([1, 2, 2, 3, 3]);
    expect([1, 2, 3, 4, 5].map(fenceQuorum)).toEqual([1, 1, 2, 2, 3]);
    for (let r = 1; r < 10; r++) expect(ackQuorum(r) + fenceQuorum(r)).toBeGreaterThan(r);
  });

  it('commits the data that Qa replicas have', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(50), { minLength: 1, maxLength: 7 }), (durable) => {
        const committed = committedOf(durable);
        expect(durable.filter((bytes) => bytes >= committed).length).toBeGreaterThanOrEqual(ackQuorum(durable.length));
        expect(durable.filter((bytes) => bytes > committed).length).toBeLessThan(ackQuorum(durable.length));
      }),
    );
  });
});
