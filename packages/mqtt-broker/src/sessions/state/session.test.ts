import { fail } from 'node:assert/strict';
import { expect, it } from '@jest/globals';
import type { SessionDelivery } from '../delivery/delivery-interfaces.js';
import { Session } from './session.js';
import { FROM_NOW_ON, type SubscriptionRecord } from './subscription-record.js';

/** The range of three base-36 digits. */
const NUMBERS = 36 ** 3;

/** Subscribes, and counts reads of the subscription numbers. */
function numbering() {
  const session = new Session({
    clientId: 'c',
    lifetime: 'transient',
    isStored: false,
    writer: () => fail('nothing is written'),
    delivery: () => ({}) as SessionDelivery,
  });
  const looked = { times: 0 };
  const subscribe = (topicFilter: string): number => {
    const number = session.freeNumber();
    const record: SubscriptionRecord = {
      get number() {
        looked.times++;
        return number;
      },
      topicFilter,
      qos: 0,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0,
      identifier: undefined,
      since: FROM_NOW_ON,
      earlier: undefined,
      isRetainedOwed: false,
    };
    session.hold({ record, target: { kind: 'plain', filter: topicFilter } });
    return number;
  };
  return { session, looked, subscribe };
}

it('A subscription costs no more after the last three-digit number than before', () => {
  const { looked, subscribe } = numbering();
  for (let i = 0; i < NUMBERS; i++) subscribe(`s/${i}`);
  const numbers = [subscribe('one more')]; // the free numbers are computed once
  looked.times = 0;
  for (let i = 0; i < 1000; i++) numbers.push(subscribe(`more/${i}`));
  expect(numbers).toEqual(numbers.map((_, i) => NUMBERS + i));
  expect(looked.times).toBeLessThan(10_000);
});

it('A session that has used all three-digit numbers reuses the free ones', () => {
  const { session, looked, subscribe } = numbering();
  for (let i = 0; i < NUMBERS; i++) subscribe(`s/${i}`);
  for (const i of [7, 700, 40_000]) session.drop(`s/${i}`);
  expect(subscribe('first')).toBe(7);
  looked.times = 0;
  session.drop('s/5');
  expect([subscribe('second'), subscribe('third'), subscribe('fourth')]).toEqual([5, 700, 40_000]);
  expect(subscribe('fifth')).toBe(NUMBERS);
  session.drop('first');
  expect(subscribe('sixth')).toBe(7);
  expect(looked.times).toBeLessThan(100);
});
