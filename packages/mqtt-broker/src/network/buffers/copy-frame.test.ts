import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { copyFrame } from './copy-frame.js';

it('copies exactly the bytes of a frame, regardless of the previous buffer', () => {
  const place = fc.record({
    from: fc.nat(2),
    to: fc.nat(2),
    start: fc.nat(300),
    headBytes: fc.nat(300),
    at: fc.nat(300),
  });
  fc.assert(
    fc.property(fc.array(place, { maxLength: 20 }), (places) => {
      const sources = [1, 2, 3].map((salt) =>
        Buffer.from(Array.from({ length: 700 }, (_, i) => (i * 7 + salt * 31) & 0xff)),
      );
      const targets = [0, 1, 2].map(() => Buffer.alloc(700));
      const expected = targets.map((target) => Buffer.from(target));
      for (const { from, to, start, headBytes, at } of places) {
        copyFrame({ source: sources[from] as Buffer, start, headBytes }, targets[to] as Buffer, at);
        sources[from]?.copy(expected[to] as Buffer, at, start, start + headBytes);
      }
      expect(targets).toEqual(expected);
    }),
  );
});
