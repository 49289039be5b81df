import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { nextRangeStart, PacketIdAllocator } from './packet-id-allocator.js';

it('stays in its range, and reuses no id for 1,000 messages after its release [MQTT-2.2.1-3]', () => {
  // Each phase sends messages, of which the client holds some, and then acknowledges its oldest ones.
  const phase = fc.record({ sends: fc.nat(4200), holds: fc.nat(1023), releases: fc.nat(1023) });
  const property = fc.property(fc.integer({ min: 1, max: 65_535 }), fc.array(phase), (next, phases) => {
    const [inUse, releasedAt] = [new Set<number>(), new Map<number, number>()];
    const ids = new PacketIdAllocator(inUse, { next, inflightMax: 1024 });
    let sent = 0;
    const release = (id: number) => {
      inUse.delete(id);
      ids.release(id);
      releasedAt.set(id, sent);
    };
    for (const { sends, holds, releases } of phases) {
      for (let n = 0; n < sends; n++) {
        const id = ids.allocate();
        const isInRange = id < 65_535 && (id - 1) >> 12 === (next - 1) >> 12;
        if (!isInRange || inUse.has(id) || sent++ - (releasedAt.get(id) ?? -1000) < 1000) return false;
        if (inUse.add(id).size > holds) release(id);
      }
      for (const id of [...inUse].slice(0, releases)) release(id);
    }
    return true;
  });
  fc.assert(property, { numRuns: 40 });
});

it('takes a released id if no other is free', () => {
  const inUse = new Set<number>();
  const ids = new PacketIdAllocator(inUse, { next: 1, inflightMax: 65_535 });
  while (inUse.size < 65_535) inUse.add(ids.allocate());
  inUse.delete(7);
  ids.release(7);
  expect(ids.allocate()).toBe(7);
});

it('leaves a range that restored messages fill', () => {
  const inUse = new Set(Array.from({ length: 5000 }, (_, n) => n + 1));
  expect(new PacketIdAllocator(inUse, { next: 1, inflightMax: 10 }).allocate()).toBe(5001);
});

it('has 16 ranges for the default window, and one for the largest', () => {
  expect([1, 4096, 4097, 61_440, 61_441].map((id) => nextRangeStart(id, 1024))).toEqual([4097, 4097, 8193, 61_441, 1]);
  expect(nextRangeStart(9, 65_535)).toBe(1);
});
