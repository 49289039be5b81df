import { getEventListeners } from 'node:events';
import { expect, it } from '@jest/globals';
import { LinkedAbortController } from './linked-abort.js';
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

it('a linked controller aborts with the reason of its source, unless it was disposed of', () => {
  const source = new AbortController();
  const linked = Array.from({ length: 3 }, () => new LinkedAbortController(undefined, source.signal));
  expect(getEventListeners(source.signal, 'abort')).toHaveLength(1);
  linked[1]?.[Symbol.dispose]();
  source.abort('stop');
  linked.push(new LinkedAbortController(source.signal));
  expect(linked.map(({ signal }) => signal.reason)).toEqual(['stop', undefined, 'stop', 'stop']);
});
