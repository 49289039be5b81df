import { expect, it } from '@jest/globals';
import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';
import { cachedReplicaCounter, replicationFactorForNewShards } from './actual-replica-count.js';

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

it('the voters decide the default factor of a new cluster, whatever the list, but not of one with shards', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const factor = (voters: number, ...set: string[]) =>
    replicationFactorForNewShards(loadConfig({ set: ['join=meta', ...set] }), meta, async () => voters);
  expect(await Promise.all([1, 2, 3, 5].map((voters) => factor(voters)))).toEqual([1, 2, 3, 3]);
  expect(await factor(5, 'journal.replication_factor=1')).toBe(1);
  const shard = { name: 's', uid: 1, epoch: 0, logStart: 0, config: { cleanup: 'keep' } };
  await meta.put(JOURNAL_KEYS.shard('s'), JSON.stringify(shard));
  expect([await factor(2, 'join=a,b'), await factor(3)]).toEqual([1, 1]);
});
