import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { isOver } from '@robustmq/stdx/dual-clock-timestamp';
import { pause } from '@robustmq/stdx/pause';
import { abortable } from '../src/client/abortable.js';
import { LeaseRenewer, type LeaseRenewerOptions } from '../src/client/lease-renewer.js';
import { createMemoryMeta } from '../src/testing/index.js';

const TTL_MS = 4_000;
const RENEW_MS = 1_000;

/** A renewer whose lease holds one key. */
async function setUp(options: Partial<LeaseRenewerOptions> = {}) {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const callbacks = { onRenewed: jest.fn(), onFailed: jest.fn(), onExpired: jest.fn() };
  const renewer = new LeaseRenewer(
    { ttlMs: TTL_MS, renewEveryMs: RENEW_MS, ...options },
    { meta, clock, ...callbacks },
  );
  const lease = await renewer.acquire();
  await meta.put('key', Buffer.from(''), { lease });
  const renew = meta.keepLeaseAlive.bind(meta);
  /** Renewals take effect at once; their responses are delayed by these times, and later ones are lost. */
  const delayResponses = (...delaysMs: number[]) =>
    jest.spyOn(meta, 'keepLeaseAlive').mockImplementation((id, { signal } = {}) => {
      const delayMs = delaysMs.shift();
      const delay = delayMs === undefined ? new Promise(() => {}) : pause(clock, delayMs);
      const response = renew(id);
      return abortable(
        Promise.allSettled([response, delay]).then(() => response),
        signal,
      );
    });
  const hasKey = async () => (await meta.get('key')) !== undefined;
  return { clock, meta, renewer, lease, delayResponses, hasKey, ...callbacks };
}

it('keeps a lease alive until it is stopped', async () => {
  const { clock, renewer, hasKey, onRenewed, onExpired } = await setUp();
  await clock.advanceAndSettle(10 * RENEW_MS);
  expect(await hasKey()).toBe(true);
  expect(onRenewed).toHaveBeenCalledTimes(10);
  renewer.stop();
  renewer.renewNow();
  await clock.advanceAndSettle(2 * TTL_MS);
  expect(await hasKey()).toBe(false);
  expect(onRenewed).toHaveBeenCalledTimes(10);
  expect(onExpired).not.toHaveBeenCalled();
});

it('keeps it alive while responses are lost, without claiming to hold it', async () => {
  const { clock, renewer, delayResponses, hasKey, onFailed } = await setUp();
  const startMs = clock.now();
  const renewals = delayResponses();
  await clock.advanceAndSettle(10 * RENEW_MS);
  renewer.renewNow();
  expect(renewals).toHaveBeenCalledTimes(10);
  expect(await hasKey()).toBe(true);
  expect(renewer.heldUntil.nowMs).toBe(startMs + TTL_MS);
  expect(renewer.unansweredSinceMs).toBe(startMs + RENEW_MS);
  renewer.stop();
  await clock.advanceAndSettle(0);
  expect(renewals.mock.calls.every(([, options]) => options?.signal?.aborted)).toBe(true);
  expect(onFailed).not.toHaveBeenCalled();
});

it('counts the TTL from the newest answered request, in whatever order responses arrive', async () => {
  const { clock, renewer, delayResponses } = await setUp();
  const startMs = clock.now();
  delayResponses(2_500, 500);
  await clock.advanceAndSettle(4 * RENEW_MS);
  expect(renewer.heldUntil.nowMs).toBe(startMs + 2 * RENEW_MS + TTL_MS);
});

it('does not claim to hold the lease after a suspend, until it is renewed', async () => {
  const { clock, renewer } = await setUp();
  clock.suspend('1h');
  expect(isOver(renewer.heldUntil, clock)).toBe(true);
  renewer.renewNow();
  await clock.advanceAndSettle(0);
  expect(isOver(renewer.heldUntil, clock)).toBe(false);
});

it('reports a renewal that times out, and continues', async () => {
  const { clock, delayResponses, onFailed, onRenewed } = await setUp({ renewalTimeoutMs: 500 });
  delayResponses(600, 0);
  await clock.advanceAndSettle(2 * RENEW_MS + 1);
  expect(onFailed.mock.calls).toMatchObject([[{ code: 'DEADLINE' }]]);
  expect(onRenewed).toHaveBeenCalledTimes(1);
});

it('reports an expiry once, and then grants one new lease to all callers', async () => {
  const { clock, meta, renewer, lease, delayResponses, onExpired, onFailed } = await setUp();
  await meta.revokeLease(lease);
  delayResponses(1_500, 1_500);
  await clock.advanceAndSettle(2_600);
  expect([renewer.id, isOver(renewer.heldUntil, clock)]).toEqual([undefined, true]);
  const [next, same] = await Promise.all([renewer.acquire(), renewer.acquire()]);
  await clock.advanceAndSettle(RENEW_MS); // the second response for the old lease arrives
  expect([same, renewer.id, await renewer.acquire()]).toEqual([next, next, next]);
  expect(next).not.toBe(lease);
  expect(onExpired).toHaveBeenCalledTimes(1);
  expect(onFailed).not.toHaveBeenCalled();
});

it('does not credit a late response to the lease that it adopted since', async () => {
  const { clock, meta, renewer, delayResponses, hasKey } = await setUp();
  const renewals = delayResponses(500);
  await clock.advanceAndSettle(RENEW_MS);
  const { id } = await meta.grantLease(TTL_MS);
  renewer.adopt(id);
  await clock.advanceAndSettle(600);
  expect(isOver(renewer.heldUntil, clock)).toBe(true);
  renewals.mockRestore();
  await clock.advanceAndSettle(2 * TTL_MS);
  expect([renewer.id, isOver(renewer.heldUntil, clock), await hasKey()]).toEqual([id, false, false]);
});

it('deletes the keys at once when it revokes the lease', async () => {
  const { clock, renewer, hasKey, onExpired } = await setUp();
  await renewer.revoke();
  expect([renewer.id, await hasKey()]).toEqual([undefined, false]);
  await clock.advanceAndSettle(TTL_MS);
  expect(onExpired).not.toHaveBeenCalled();
});
