import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { InboundMemoryBudget } from './inbound-memory-budget.js';

const newReader = () => ({
  onReserved: jest.fn(),
  onTooSlow: jest.fn(),
  takenBytes: 0,
  isPaused: false,
  isDelayedByServer: false,
  suspend: () => true,
});

it('admits a packet that fits when the larger one before it in the queue is aborted', async () => {
  const clock = new ManualClock();
  const budget = new InboundMemoryBudget(clock, { bytesMax: 100, largeBytesMax: 100 });
  const [reading, large, small] = [newReader(), newReader(), newReader()];
  budget.request(reading, 60);
  expect([budget.request(large, 50), budget.request(small, 10)]).toEqual(['waiting', 'waiting']);
  budget.release(large);
  await clock.advanceAndSettle(60_000);
  expect(small.onReserved).toHaveBeenCalledTimes(1);
  expect(reading.onTooSlow).not.toHaveBeenCalled();
});
