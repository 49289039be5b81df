import { expect, it } from '@jest/globals';
import { onAbort } from './on-abort.js';

it('runs the callback once when the signal aborts', () => {
  const controller = new AbortController();
  let acted = 0;
  onAbort(controller.signal, () => acted++);
  expect(acted).toBe(0);
  controller.abort();
  controller.signal.dispatchEvent(new Event('abort'));
  expect(acted).toBe(1);
});

it('runs the callback immediately if the signal has already aborted', () => {
  let acted = 0;
  onAbort(AbortSignal.abort(), () => acted++);
  expect(acted).toBe(1);
});
