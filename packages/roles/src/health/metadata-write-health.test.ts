import { expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { MetadataWriteHealth } from './metadata-write-health.js';

function fixture(backend: 'embedded' | 'etcd') {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  return { clock, meta, transact: jest.spyOn(meta, 'transact'), writes: new MetadataWriteHealth(backend, meta, clock) };
}

it('probes at most once in five seconds, and changes nothing', async () => {
  const { meta, transact, writes } = fixture('etcd');
  const before = await meta.range({ prefix: '' });
  expect([await writes.check({ alwaysProbes: true }), await writes.check({ alwaysProbes: true })]).toEqual([
    { ok: true },
    { ok: true },
  ]);
  expect(transact).toHaveBeenCalledTimes(1);
  expect(await meta.range({ prefix: '' })).toEqual(before);
});

it.each([
  ['NO_SPACE', /alarm NOSPACE.*alarm disarm/],
  ['DAMAGED', /alarm CORRUPT.*alarm disarm/],
] as const)('names the alarm of etcd behind %s without any client write, until it is disarmed', async (code, text) => {
  const { clock, transact, writes } = fixture('etcd');
  transact.mockRejectedValueOnce(new MetaError(code, 'refused'));
  expect(await writes.check({ alwaysProbes: true })).toEqual({
    ok: true,
    degraded: true,
    detail: expect.stringMatching(text),
  });
  await clock.advanceAndSettle(5_000);
  expect(await writes.check({ alwaysProbes: true })).toEqual({ ok: true });
});

it('reports stalled writes to local metadata, which it does not probe while it is healthy', async () => {
  const { clock, transact, writes } = fixture('embedded');
  expect(await writes.check({ alwaysProbes: false })).toEqual({ ok: true });
  expect(transact).not.toHaveBeenCalled();
  transact.mockReturnValue(new Promise(() => {}));
  void writes.client.transact({ when: [], then: [] });
  await clock.advanceAndSettle(6_000);
  const checked = writes.check({ alwaysProbes: false });
  await clock.advanceAndSettle(1_000);
  expect(await checked).toMatchObject({ degraded: true, detail: expect.stringMatching(/stalled for \d s\. Check/) });
});
