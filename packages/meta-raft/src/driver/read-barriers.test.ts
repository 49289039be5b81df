import { expect, it } from '@jest/globals';
import { PendingCall } from './pending-call.js';
import { ReadBarriers } from './read-barriers.js';

/** Sends one read, and returns its id. */
function asked(startedMs: number) {
  const barriers = new ReadBarriers(10, startedMs);
  const call = new PendingCall<void>({}, { nowMs: 0, timeoutMs: 1_000 });
  barriers.enqueue(call);
  return { barriers, call, requestId: barriers.nextRequest()?.id ?? Number.NaN };
}

it('a read ignores responses meant for the previous process', () => {
  const before = asked(1_000);
  const now = asked(1_001);
  now.barriers.handleResponse({ requestId: before.requestId, index: 1 }, 1);
  expect(now.call.isSettled).toBe(false);
  now.barriers.handleResponse({ requestId: now.requestId, index: 2 }, 2);
  expect(now.call.isSettled).toBe(true);
});

it('a deferred read blocks no other read, and becomes immediate if no heartbeat confirms it', () => {
  const barriers = new ReadBarriers(10, 1_000);
  const limits = { nowMs: 0, timeoutMs: 1_000 };
  const deferred = new PendingCall<void>({}, limits);
  const urgent = new PendingCall<void>({}, limits);
  barriers.enqueue(deferred, 'with heartbeats');
  expect(barriers.nextRequest()?.pace).toBe('with heartbeats');
  expect(barriers.hasRequests).toBe(false);
  barriers.enqueue(urgent);
  const { id = Number.NaN, pace } = barriers.nextRequest() ?? {};
  expect(pace).toBe('at once');
  barriers.handleResponse({ requestId: id, index: undefined }, 1); // no leader
  for (let i = 0; i < 4; i++) barriers.tick();
  const again = barriers.nextRequest();
  expect(again?.pace).toBe('at once');
  barriers.handleResponse({ requestId: again?.id ?? Number.NaN, index: 1 }, 1);
  expect([deferred.isSettled, urgent.isSettled]).toEqual([true, true]);
});
