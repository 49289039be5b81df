import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { LeaseRecord } from '../state/record-codec.js';
import { LeaseDeadlines } from './lease-deadlines.js';

const lease = (id: string, ttlMs: number): LeaseRecord => ({ id, ttlMs, grantIndex: 1, crc: 0 });

it('a stall resets only the leases that may have missed a renewal', async () => {
  const clock = new ManualClock();
  let quorum: 'answers' | 'silent' = 'answers';
  const expired: string[] = [];
  const standstills: number[] = [];
  const deadlines = new LeaseDeadlines({
    clock,
    expire: async ({ id }) => {
      expired.push(`${id} at ${clock.now()}`);
      deadlines.removed(id);
    },
    confirm: async () => {
      if (quorum === 'silent') throw new Error('no quorum answers');
    },
    onStall: (standstillMs, leases) => standstills.push(standstillMs, leases),
  });
  deadlines.lead(1, [lease('gone', 2_000), lease('short', 4_000), lease('long', 30_000)]);
  await clock.advanceAndSettle(2_000);
  expect(expired).toEqual(['gone at 2000']);
  quorum = 'silent';
  await clock.advanceAndSettle(4_900);
  expect(expired).toHaveLength(1);
  quorum = 'answers';
  await clock.advanceAndSettle(100);
  expect(standstills).toEqual([4_500, 1]); // requested at 2500, answered at 7000
  expect(deadlines.remainingMs('short')).toBe(4_000);
  await clock.advanceAndSettle(60_000);
  expect(expired.slice(1)).toEqual(['short at 11000', 'long at 30000']);
  expect(clock.pendingTimers).toBe(0);
});

it('a check is urgent only if a lease is about to expire', async () => {
  const clock = new ManualClock();
  const checks: string[] = [];
  const deadlines = new LeaseDeadlines({
    clock,
    expire: async ({ id }) => deadlines.removed(id),
    confirm: async ({ isUrgent }) => void checks.push(`${isUrgent ? 'urgent' : 'routine'} at ${clock.now()}`),
  });
  deadlines.lead(1, [lease('a', 2_200)]);
  await clock.advanceAndSettle(1_000);
  deadlines.keepAlive('a');
  await clock.advanceAndSettle(5_000);
  const routine = [500, 1000, 1500, 2000, 2200].map((ms) => `routine at ${ms}`);
  expect(checks).toEqual([...routine, 'urgent at 2700', 'urgent at 3200']);
});

it('permanently late checks extend an unrenewed lease only a limited number of times', async () => {
  const clock = new ManualClock();
  const expired: string[] = [];
  const deadlines = new LeaseDeadlines({
    clock,
    expire: async ({ id }) => {
      expired.push(`${id} at ${clock.now()}`);
      deadlines.removed(id);
    },
    confirm: () => new Promise((resolve) => clock.setTimer(1_500, resolve)),
  });
  deadlines.lead(1, [lease('gone', 3_000), lease('held', 3_000)]);
  for (let passedMs = 0; passedMs < 30_000; passedMs += 500) {
    await clock.advanceAndSettle(500);
    expect(deadlines.keepAlive('held').outcome).toBe('renewed');
  }
  // The second check ended at 4000 and extended the lease to 7000. The first check after that started at 7500.
  expect(expired).toEqual(['gone at 9000']);
  deadlines.follow();
});

it('expires a thousand leases that end together one after the other', async () => {
  const clock = new ManualClock();
  let open = 0;
  let openMax = 0;
  let expired = 0;
  const deadlines = new LeaseDeadlines({
    clock,
    expire: async ({ id }) => {
      openMax = Math.max(openMax, ++open);
      await new Promise((resolve) => setImmediate(resolve));
      open--;
      expired++;
      deadlines.removed(id);
    },
    confirm: async () => {},
  });
  deadlines.lead(
    1,
    Array.from({ length: 1_000 }, (_, i) => lease(`${i}`, 2_000)),
  );
  await clock.advanceAndSettle(2_000);
  for (let turn = 0; turn < 30; turn++) await clock.advanceAndSettle(0);
  expect([expired, openMax]).toEqual([1_000, 64]);
  deadlines.follow();
});

it('does not renew a lease whose expiry has been proposed: its holder would rely on a lease that is about to end', async () => {
  const clock = new ManualClock();
  const deadlines = new LeaseDeadlines({ clock, expire: () => new Promise(() => {}) });
  deadlines.lead(1, [lease('late', 2_000)]);
  await clock.advanceAndSettle(2_500);
  expect(deadlines.keepAlive('late')).toEqual({ outcome: 'not-found' });
  deadlines.follow();
});
