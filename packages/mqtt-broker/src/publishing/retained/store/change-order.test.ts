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

it('does not take an old change for a new one of a peer that is behind', () => {
  const clock = new ManualClock({ wallTimeMs: Date.UTC(2027, 0, 1) });
  const order = new ChangeOrder(clock);
  const stampMs = clock.wallTime() - 60_000;
  order.onChange('old', stampMs);
  order.onLoaded();
  clock.steps.peers.observe('slow', stampMs);
  order.onChange('new', stampMs);
  expect(['old', 'new'].map((topicName) => order.timeOf(topicName, stampMs))).toEqual([stampMs, clock.wallTime()]);
});
