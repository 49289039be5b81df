import { expect, it } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { LostMessageReport } from './lost-message-report.js';

it('reports lost messages immediately, even while the metadata is unresponsive', async () => {
  const clock = new ManualClock();
  const value = Buffer.from(JSON.stringify({ shard: 's', from: 1, to: 5, end: 'known', atMs: 0 }));
  let response: Promise<unknown> = Promise.resolve({ kvs: [{ key: 'journal/lost/1/1', value }] });
  const lost = new LostMessageReport({ range: () => response } as unknown as MetaClient, clock, 'broker-only');
  await lost.log(nullLogger);
  response = new Promise(() => {});
  for (let request = 0; request < 3; request++) {
    expect(lost.appendTo({ ok: true })).toEqual({
      ok: true,
      detail: expect.stringMatching(/1 ranges of records.*`broker-only losses confirm`/),
    });
    clock.advance(10_000);
  }
});
