import { expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { ManualClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { SessionRecordWriter } from './session-record-writer.js';
import { StaleRecordCleanup } from './stale-record-cleanup.js';

it('StaleRecordCleanup tracks a bounded number of records that cannot be removed, and logs the overflow', async () => {
  const clock = new ManualClock();
  const lines: unknown[] = [];
  const logger: Logger = { ...nullLogger, warn: (fields: unknown) => void lines.push(fields) };
  const records = new StaleRecordCleanup(clock, logger);
  let tried = 0;
  const error = new MetaError('DEADLINE', 'failure injected by a test');
  const remove = () => {
    tried++;
    return Promise.reject(error);
  };
  const left = Array.from({ length: 100_002 }, () => records.remove({ remove } as unknown as SessionRecordWriter));
  await Promise.allSettled(left);
  expect(lines).toEqual([{ bound: 100_000 }]);
  tried = 0;
  await clock.advanceAndSettle(5_000);
  expect(tried).toBe(100_000);
  records.close();
});
