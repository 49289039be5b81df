import { expect, it } from '@jest/globals';
import { assert } from '@robustmq/stdx/assert';
import { createPrng } from '@robustmq/stdx/prng';
import { KeyOrder } from './key-order.js';

interface Item {
  readonly key: number;
  readonly sequence: number;
}

it.each([1, 2, 3, 4, 5])('keeps each key in order on one member while members fail and keys move (seed %i)', (seed) => {
  const prng = createPrng(seed);
  const members = [1, 3, 8].map((window) => ({ window, connection: 0, inflight: [] as Item[] }));
  const unsettled = new Set<Item>();
  /** The items of failed connections. They come back late, and in any order. */
  const returning: Item[] = [];
  let shift = 0;
  const order = new KeyOrder<Item, (typeof members)[number]>({
    keyOf: ({ key }) => String(key),
    memberFor: ({ key }) => members[(key + shift) % members.length],
    send: (item, member) => {
      if (member === undefined || member.inflight.length === member.window) return 'refused';
      for (const other of unsettled)
        if (other.key === item.key && other.sequence < item.sequence)
          assert(member.inflight.includes(other), 'earlier items must be in flight on the same connection');
      member.inflight.push(item);
      return 'taken';
    },
    isUndeliverable: () => false,
    onWaiting: () => {},
  });
  for (let sequence = 0; sequence < 3_000; sequence++) {
    const member = prng.pick(members);
    const action = prng.pick(
      sequence < 2_000 ? ['offer', 'offer', 'ack', 'ack', 'return', 'fault'] : ['ack', 'return'],
    );
    if (action === 'offer') {
      const item = { key: prng.between(0, 6), sequence };
      if (order.offer(item, order.size < 30) === 'taken') unsettled.add(item);
    } else if (action === 'ack')
      for (const item of member.inflight.splice(0, 1)) {
        expect(unsettled.delete(item)).toBe(true);
        order.settled(item);
      }
    else if (action === 'return')
      for (const item of returning.splice(prng.between(0, returning.length), 2)) {
        order.returned(item);
        order.reroute();
      }
    else {
      if (prng.chance(0.5)) shift++;
      else {
        member.connection++;
        returning.push(...member.inflight.splice(0));
      }
      order.reroute();
    }
    order.drain();
  }
  expect([unsettled.size, order.size]).toEqual([0, 0]);
});
