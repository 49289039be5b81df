import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { ReadOptions, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { PublishFrame } from '../../protocol/publish-frame.js';
import { CachedPageReader } from './cached-page-reader.js';
import { encodeStoredMessage } from './stored-message.js';

it.each([10, 5000])('a cached message of %i bytes does not retain the page that it was read from', async (length) => {
  const clock = new ManualClock();
  const fields = { topicName: 't', qos: 1, retain: false, properties: undefined, publisherId: 'p' } as const;
  const times = { publishedAtMs: 0, expiresAtMs: undefined };
  const stored = encodeStoredMessage({ ...fields, ...times, payload: Buffer.alloc(length) });
  const page = Buffer.concat([stored], 65_536);
  const records = [{ offset: 0, payload: page.subarray(0, stored.length) }];
  const storage = { read: async () => ({ records, next: 1, end: 1 }) } as unknown as ShardStorage; // a partial stub
  const limitReporter = new LimitViolationReporter(clock, nullLogger);
  const deps = { storage, clock, logger: nullLogger, limitReporter, onLost: () => {} };
  const reader = new CachedPageReader(deps, ['messages' as ShardId]);
  const message = await reader.readAt({ shard: 0, offset: 0 }, 'a consumer');
  if (message === 'deleted') throw new Error('the record must exist');
  const shape = { version: 5, qos: 1, retain: false, identifiers: undefined } as const;
  message?.frame(shape); // another receiver in the same iteration
  message?.own();
  expect([message?.payload.buffer, (message?.frame(shape) as PublishFrame | undefined)?.payload?.buffer]).not.toContain(
    page.buffer,
  );
});

it('reports a record that cannot be decoded as lost, and reads on', async () => {
  const clock = new ManualClock();
  const records = [{ offset: 7, payload: Buffer.from('damaged') }];
  const storage = { read: async () => ({ records, next: 8, end: 8 }) } as unknown as ShardStorage; // a partial stub
  const lost: unknown[] = [];
  const limitReporter = new LimitViolationReporter(clock, nullLogger);
  const deps = { storage, clock, logger: nullLogger, limitReporter, onLost: (range: unknown) => lost.push(range) };
  const page = await new CachedPageReader(deps, ['m' as ShardId]).read(0, { from: 7, maxRecords: 9, consumer: 'c' });
  const messages = [...page.records.between(7, 8, ['t']), ...page.records.between(7, 8)];
  expect([messages, page.next, lost]).toEqual([[], 8, [{ shard: 'm', from: 7, to: 8 }]]);
});

describe('read-ahead', () => {
  /** Returns a reader of two endless shards, in which each topic is `shard/offset`. */
  function setUp(payloadBytes = 10) {
    const clock = new ManualClock();
    const fields = { qos: 1, retain: false, properties: undefined, publisherId: 'p' } as const;
    const message = { ...fields, publishedAtMs: 0, expiresAtMs: undefined, payload: Buffer.alloc(payloadBytes) };
    const reads: string[] = [];
    const read = async (id: ShardId, { from, maxRecords, maxBytes }: ReadOptions) => {
      reads.push(`${id}/${from}`);
      const records = Array.from({ length: Math.min(maxRecords, Math.ceil(maxBytes / payloadBytes)) }, (_, i) => ({
        offset: from + i,
        payload: encodeStoredMessage({ ...message, topicName: `${id}/${from + i}` }),
      }));
      return { records, next: from + records.length };
    };
    const storage = { read } as unknown as ShardStorage; // a partial stub
    const limitReporter = new LimitViolationReporter(clock, nullLogger);
    const deps = { storage, clock, logger: nullLogger, limitReporter, onLost: () => {} };
    const reader = new CachedPageReader(deps, ['a', 'b'] as ShardId[]);
    const topicAt = async (shard: number, from: number) =>
      (await reader.read(shard, { from, maxRecords: 1, consumer: 'a device' })).records.messageAt(from)?.topicName;
    return { reads, topicAt };
  }

  it('serves devices that return one after another with two reads per command and shard', async () => {
    const { reads, topicAt } = setUp();
    for (let device = 0; device < 50; device++) {
      expect(await topicAt(0, device)).toBe(`a/${device}`);
      expect(await topicAt(0, 1000 + device)).toBe(`a/${1000 + device}`);
      expect(await topicAt(1, device)).toBe(`b/${device}`);
    }
    expect(reads).toEqual(['a/0', 'a/1000', 'b/0', 'a/1', 'a/1001', 'b/1']);
  });

  it('does not start for isolated messages', async () => {
    const { reads, topicAt } = setUp();
    for (const offset of [0, 1000, 1001]) await topicAt(0, offset);
    expect(reads).toEqual(['a/0', 'a/1000', 'a/1001']);
  });

  it('evicts the oldest page', async () => {
    const { reads, topicAt } = setUp();
    for (let page = 0; page <= 16; page++) await topicAt(0, page * 1000);
    await topicAt(0, 1000);
    await topicAt(0, 0);
    expect(reads.slice(17)).toEqual(['a/0']);
  });

  it('does not retain a large message after the next read', async () => {
    const { reads, topicAt } = setUp(300_000);
    for (const offset of [0, 1, 0]) await topicAt(0, offset);
    expect(reads).toEqual(['a/0', 'a/1', 'a/0']);
  });
});
