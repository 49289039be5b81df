import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { CachedPageReader } from './cached-page-reader.js';
import { encodeStoredMessage } from './stored-message-codec.js';

it.each([10, 5000])('a cached message of %i bytes does not retain the page that it was read from', async (length) => {
  const clock = new ManualClock();
  const fields = { topicName: 't', qos: 1, retain: false, properties: undefined, publisherId: 'p' } as const;
  const times = { publishedAtMs: 0, expiresAtMs: undefined };
  const stored = encodeStoredMessage({ ...fields, ...times, payload: Buffer.alloc(length) });
  const page = Buffer.concat([stored], 65_536);
  const records = [{ offset: 0, payload: page.subarray(0, stored.length) }];
  const storage = { read: async () => ({ records, next: 1, end: 1 }) } as unknown as ShardStorage; // a partial stub
  const reached = new LimitViolationReporter(clock, nullLogger);
  const deps = { storage, clock, logger: nullLogger, reached, onLost: () => {} };
  const reader = new CachedPageReader(deps, ['messages' as ShardId]);
  const message = await reader.readAt({ shard: 0, offset: 0 }, 'a consumer');
  const shape = { version: 5, qos: 1, retain: false, identifiers: undefined } as const;
  message?.frame(shape); // another receiver in the same iteration
  message?.own();
  expect([message?.payload.buffer, message?.frame(shape).payload?.buffer]).not.toContain(page.buffer);
});
