import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { ChangeOrder } from './change-order.js';

it('orders the changes of a peer that is ahead by their arrival, before and after a will became due', () => {
  const clock = new ManualClock();
  const order = new ChangeOrder(clock);
  order.onLoaded();
  const change = (topicName: string) => {
    const stampMs = clock.wallTime() + 120_000;
    order.onChange(topicName, stampMs);
    clock.advance('1s');
    return () => order.timeOf(topicName, stampMs);
  };
  const older = change('older');
  const dueMs = clock.wallTime();
  clock.advance('1s');
  const newer = change('newer');
  for (const wait of ['0s', '5m'] as const) {
    clock.advance(wait);
    expect([older() - dueMs, newer() - dueMs]).toEqual([-1000, 1000]);
  }
});
