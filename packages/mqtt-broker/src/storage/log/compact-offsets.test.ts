import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { compactOffsets, highestOffsets } from './compact-offsets.js';

it('has the same offsets as a Map, and merges them by maximum', () => {
  const prng = createPrng(1);
  const shards = [...Array(12).keys()];
  const draw = () => new Map(shards.filter(() => prng.chance(0.5)).map((shard) => [shard, prng.between(0, 3)]));
  for (let run = 0; run < 200; run++) {
    const [one, other] = [draw(), draw()];
    const compact = compactOffsets(one);
    expect([compact.size, ...compact]).toEqual([one.size, ...one]);
    const highest = highestOffsets(compact, compactOffsets(other));
    expect(shards.map((shard) => highest.get(shard) ?? -1)).toEqual(
      shards.map((shard) => Math.max(one.get(shard) ?? -1, other.get(shard) ?? -1)),
    );
  }
});
