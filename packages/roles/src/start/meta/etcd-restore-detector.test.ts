import { expect, it, jest } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { LossStore } from '@robustmq/mqtt-broker/access';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { WRITE_PROBE } from '../../health/metadata-write-health.js';
import { EtcdRestoreDetector } from './etcd-restore-detector.js';

async function write(meta: MetaClient, times: number): Promise<void> {
  for (let i = 0; i < times; i++) await meta.put('key', Buffer.from(`${i}`));
}

it.each([
  ['lower', 0],
  ['higher', 100],
])('detects a restore after which the revision is %s, and records the loss', async (_, writes) => {
  const clock = new ManualClock();
  let etcd = createMemoryMeta({ clock });
  const meta = {
    range: (...given) => etcd.range(...given),
    put: (...given) => etcd.put(...given),
    transact: (...given) => etcd.transact(...given),
  } as MetaClient; // it calls nothing else
  const pass = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) await clock.advanceAndSettle(1_000);
  };
  const watch = new EtcdRestoreDetector({ meta, clock, logger: nullLogger });
  const { next } = watch;
  await write(etcd, 10);
  await pass(2);
  const { revision } = await etcd.range({ key: 'key' });
  await pass(20);
  expect([next.aborted, (await etcd.range({ key: 'key' })).revision]).toEqual([false, revision]); // idle: no writes

  etcd = createMemoryMeta({ clock });
  await write(etcd, writes);
  await pass(20);
  expect([next.reason?.code, watch.next.aborted]).toEqual(['FUTURE_REVISION', false]);
  const losses = new LossStore(etcd, clock);
  expect(await losses.confirm()).toMatchObject([{ kind: 'metadata', why: expect.stringContaining('restored') }]);
  expect(await losses.list()).toEqual([]);
  await watch.close();
});

it('detects a restore right after its own marker, and records the loss although the first attempt fails', async () => {
  const clock = new ManualClock();
  let etcd = createMemoryMeta({ clock });
  const restored = createMemoryMeta({ clock });
  await write(etcd, 1);
  await write(restored, 100);
  let failures = 1;
  const meta = {
    range: (...given) => etcd.range(...given),
    put: (...given) =>
      etcd.put(...given).finally(() => {
        etcd = restored;
      }),
    transact: (...given) =>
      given[0] !== WRITE_PROBE && failures-- > 0 ? Promise.reject(new Error('no leader')) : etcd.transact(...given),
  } as MetaClient; // it calls nothing else
  const watch = new EtcdRestoreDetector({ meta, clock, logger: nullLogger });
  const { next } = watch;
  for (let second = 0; second < 5; second++) await clock.advanceAndSettle(1_000);
  await watch.close();
  expect(next.aborted).toBe(true);
  expect(await new LossStore(restored, clock).list()).toMatchObject([{ kind: 'metadata' }]);
});

it('does not mistake a stale read for a restore', async () => {
  const clock = new ManualClock();
  const etcd = createMemoryMeta({ clock });
  const stale = await etcd.range({ key: 'key' });
  const watch = new EtcdRestoreDetector({ meta: etcd, clock, logger: nullLogger });
  const { next } = watch;
  await write(etcd, 10);
  await clock.advanceAndSettle(1_000);
  const range = jest.spyOn(etcd, 'range').mockResolvedValueOnce(stale);
  await clock.advanceAndSettle(1_000);
  expect(range).toHaveBeenCalled();
  expect([next.aborted, await new LossStore(etcd, clock).list()]).toEqual([false, []]);
  await watch.close();
});
