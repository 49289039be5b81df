import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';
import { cachedReplicaCounter } from './actual-replica-count.js';

it('responds without the replica count if the metadata does not respond within 800 ms', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  meta.range = (_selector, { signal = AbortSignal.abort() } = {}) =>
    new Promise((_, reject) => onAbort(signal, () => reject(signal.reason)));
  const heard: unknown[] = [];
  const response = cachedReplicaCounter(meta, clock)().then((replicas) => heard.push(replicas));
  await clock.advanceAndSettle(799);
  expect(heard).toEqual([]);
  await clock.advanceAndSettle(1);
  expect(heard).toEqual(['unknown']);
  await response;
  expect(clock.pendingTimers).toBe(0);
});
