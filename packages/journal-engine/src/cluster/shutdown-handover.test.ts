import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { Handover, type HandoverDeps } from './shutdown-handover.js';

it('does not wait if the metadata has no quorum, and logs that', async () => {
  const clock = new ManualClock();
  const log: string[] = [];
  let rounds = 'run';
  const deps = {
    clock,
    logger: { warn: (text: string) => log.push(text) },
    queue: { stop: () => {}, running: 1 }, // it waits for the metadata as well
    directory: { load: () => new Promise(() => {}) },
    rounds: {
      stop: async () => {
        rounds = 'stopped';
      },
    },
  };
  const left = new Handover(deps as unknown as HandoverDeps).run();
  await clock.advanceAndSettle(2_500);
  await left;
  expect([rounds, ...log]).toEqual([
    'stopped',
    'stopping without a shard handover: the metadata service does not respond',
  ]);
  expect(clock.pendingTimers).toBe(0);
});
