import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { LoginBackpressure } from '../limits/login-backpressure.js';
import { LoginQueue } from './login-queue.js';

/** Returns a queue that has measured many checks of this duration and result. */
async function measured(checkMs: number, isRight: boolean) {
  const [clock, backpressure] = [new ManualClock(), new LoginBackpressure()];
  const queue = new LoginQueue(clock, backpressure);
  const check = async () => {
    await clock.advance(checkMs);
    return isRight;
  };
  for (let i = 0; i < 150; i++) await queue.run(check);
  const fill = () => {
    const queued = [];
    while (!queue.isFull) queued.push(queue.run(async () => isRight));
    return Promise.all(queued);
  };
  return { clock, backpressure, queue, fill };
}

it.each([
  [10, 2562],
  [200, 130],
  [1000, 28],
])('holds as many checks of %i ms as it can finish before their clients time out', async (checkMs, count) => {
  expect(await (await measured(checkMs, true)).fill()).toHaveLength(count);
});

it('applies backpressure until a backlog of valid logins has drained', async () => {
  const { backpressure, fill } = await measured(10, true);
  const drained = fill();
  expect(backpressure.isOn).toBe(true);
  await drained;
  expect(backpressure.isOn).toBe(false);
});

it('applies no backpressure for a flood of wrong passwords', async () => {
  const { backpressure, fill } = await measured(200, false);
  const drained = fill();
  expect(backpressure.isOn).toBe(false);
  await drained;
});

it('skips the checks whose clients have timed out', async () => {
  const { clock, queue } = await measured(10, true);
  let finish = (_: boolean) => {};
  const slow = new Promise<boolean>((resolve) => {
    finish = resolve;
  });
  const [, , last] = [queue.run(() => slow), queue.run(() => slow), queue.run(async () => true)];
  await clock.advance(16_000);
  finish(true);
  expect(await last).toBe('late');
});
