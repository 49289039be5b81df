import { expect, it } from '@jest/globals';
import { eventually, until } from './waits.js';

it('runs the step until the condition holds', async () => {
  let steps = 0;
  await until(() => steps === 3, { step: () => steps++ });
  expect(steps).toBe(3);
});

it('names the condition that never held', async () => {
  const isReady = false;
  await expect(until(() => isReady, { timeoutMs: 0 })).rejects.toThrow(/this never held: .*isReady/);
});

it('throws the last failure of the assertions', async () => {
  const failing = eventually(() => Promise.reject(new Error('not ready')), { timeoutMs: 0 });
  await expect(failing).rejects.toThrow('not ready');
});

it('fails at once if the condition throws', async () => {
  await expect(until(() => Promise.reject(new Error('refused')))).rejects.toThrow('refused');
});

it('fails at once if a step fails', async () => {
  const step = () => Promise.reject(new Error('the clock is closed'));
  await expect(until(() => false, { step })).rejects.toThrow('the clock is closed');
});
