import { expect, it } from '@jest/globals';
import { PendingCall } from './pending-call.js';
import { ReadBarriers } from './read-barriers.js';

const newCall = () => new PendingCall<void>({}, { nowMs: 0, timeoutMs: 1_000 });

it('a ReadIndex response confirms no read that arrived after its request', () => {
  const barriers = new ReadBarriers(10, 1_000);
  const [first, later] = [newCall(), newCall()];
  barriers.enqueue(first);
  const asked = barriers.nextRequest()?.id ?? Number.NaN;
  for (let i = 0; i < 4; i++) barriers.tick(); // no response
  barriers.enqueue(later);
  const again = barriers.nextRequest()?.id ?? Number.NaN;
  barriers.handleResponse({ requestId: asked, index: 1 }, 1); // late
  expect([first.isSettled, later.isSettled]).toEqual([true, false]);
  barriers.handleResponse({ requestId: again, index: 2 }, 2);
  expect(later.isSettled).toBe(true);
});

it('a read waits until the commit index is applied', () => {
  const barriers = new ReadBarriers(10, 1_000);
  const call = newCall();
  barriers.enqueue(call);
  barriers.handleResponse({ requestId: barriers.nextRequest()?.id ?? Number.NaN, index: 5 }, 4);
  expect(call.isSettled).toBe(false);
  barriers.applied(5);
  expect(call.isSettled).toBe(true);
});
