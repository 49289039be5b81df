// Tests error responses and vendor-specific behavior of object stores.

import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { openS3Storage, S3ObjectStore } from '../src/external/index.js';
import { parseOffset } from '../src/index.js';
import { codeOf, record, texts } from '../src/suite/suite-context.js';
import { type Question, SmallS3 } from './fake-s3-server.js';

const all = { from: parseOffset(0), maxRecords: 100, maxBytes: 1e9 };

/** Injects the fault into the first matching request only. */
function once<T>(fits: (question: Question) => boolean, fault: T): (question: Question) => T | undefined {
  let state: 'waits' | 'done' = 'waits';
  return (question) => {
    if (state === 'done' || !fits(question)) return undefined;
    state = 'done';
    return fault;
  };
}

describe('a store that requires Content-MD5 for batch deletes', () => {
  it('can be claimed at every startup, and deletes objects', async () => {
    await using store = await SmallS3.start();
    for (let start = 1; start <= 3; start++) {
      await using storage = await openS3Storage(store.options, { clock: systemClock });
      await storage.claim(start);
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      await storage.append(shard, [record('a')]);
      await storage.deleteShard(shard);
      expect([...store.objects.keys()].filter((key) => /claims|log|names/.test(key))).toHaveLength(1); // the claim
    }
  });
});

describe('a store that deletes nothing', () => {
  const isDeletion = ({ method }: Question) => method === 'DELETE';
  const denied = { status: 403, error: 'AccessDenied' };

  it('is rejected at startup, with advice', async () => {
    await using store = await SmallS3.start();
    store.fault = (question) => (isDeletion(question) ? denied : undefined);
    const opening = openS3Storage(store.options, { clock: systemClock });
    await expect(opening).rejects.toMatchObject({ code: 'ENGINE_UNFIT' });
    await expect(opening).rejects.toThrow('delete objects');
    const objects = await S3ObjectStore.load(store.options);
    expect(await codeOf(objects.probe())).toBe('ENGINE_UNFIT');
    objects.close();
  });

  it('is distinguished from one that does, and failed deletions are retried', async () => {
    await using store = await SmallS3.start();
    const objects = await S3ObjectStore.load(store.options);
    const keys = Array.from({ length: 40 }, (_, i) => `${i}`);
    for (const key of keys) await objects.put(key, Buffer.from('x'));
    store.fault = ({ key }) => (key === 'p/7' ? denied : undefined);
    expect(await codeOf(objects.delete(keys))).toBe('ENGINE_UNFIT');
    objects.close();

    store.fault = () => undefined;
    await using storage = await openS3Storage(store.options, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('a')]);
    store.fault = (question) => (isDeletion(question) ? { status: 400, error: 'NotNow' } : undefined);
    expect(await codeOf(storage.deleteShard(shard))).toBe('UNAVAILABLE');
    expect(await codeOf(storage.append(shard, [record('b')]))).toBe('SHARD_NOT_FOUND');
    store.fault = () => undefined;
    await storage.deleteShard(shard);
    expect(await storage.listShards()).toEqual([]);
    expect([...store.objects.keys()].filter((key) => key.startsWith('p/log/'))).toEqual([]);
    expect(await codeOf(storage.deleteShard(shard))).toBe('SHARD_NOT_FOUND');
  });
});

describe('a lost response', () => {
  it('to the first write leaves the store usable', async () => {
    await using store = await SmallS3.start();
    store.fault = once(({ method }) => method === 'PUT', 'lost');
    await using storage = await openS3Storage(store.options, { clock: systemClock });
    expect(storage.state).toBe('open');
    expect(store.questions.filter(({ method }) => method === 'PUT').map(({ answer }) => answer.status)).toEqual([
      200, 412, 412,
    ]);
  });

  it('to an append does not store the records twice', async () => {
    await using store = await SmallS3.start();
    await using storage = await openS3Storage(store.options, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    store.fault = once(({ method, key }) => method === 'PUT' && key.startsWith('p/log/'), 'lost');
    expect(await storage.append(shard, [record('a')])).toMatchObject({ firstOffset: 0 });
    expect(texts((await storage.read(shard, all)).records)).toEqual(['a']);
  });

  it('to a deletion leaves nothing behind', async () => {
    await using store = await SmallS3.start();
    await using storage = await openS3Storage(store.options, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    store.fault = once(({ method, key }) => method === 'PUT' && key.startsWith('p/meta/'), 'lost');
    await storage.deleteShard(shard);
    expect(await storage.listShards()).toEqual([]);
  });
});

describe('a store that stops responding', () => {
  it('is not retried after the timeout', async () => {
    await using store = await SmallS3.start();
    // The SDK uses real timers, and the limits also apply to the requests that must succeed.
    const limits = { socketTimeoutMs: 2_000, appendTimeoutMs: 2_000 };
    await using storage = await openS3Storage({ ...store.options, ...limits }, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('a')]);
    const before = store.questions.length;
    store.fault = () => 'silent';
    expect(await codeOf(storage.append(shard, [record('b')]))).toBe('UNKNOWN_OUTCOME');
    expect(store.questions.slice(before)).toHaveLength(1);
    store.fault = once(() => true, { status: 503, error: 'SlowDown' });
    expect(await storage.describeShard(shard)).toMatchObject({ end: 2 }); // it is retried
    expect(texts((await storage.read(shard, all)).records)).toEqual(['a', 'b']);
  });
});

describe('group names', () => {
  it('may be longer than a key, and coexist with previously committed ones', async () => {
    await using store = await SmallS3.start();
    await using storage = await openS3Storage(store.options, { clock: systemClock });
    const shards = await Promise.all(
      ['s', 'a/b'.repeat(85)].map((name) => storage.createShard(name, { cleanup: 'keep' })),
    );
    for (const group of ['g', 'g'.repeat(500), 'g'.repeat(990), 'ü'.repeat(5_000)]) {
      for (const offset of [7, 5]) {
        const offsets = shards.map((shard) => ({ shard, offset: parseOffset(offset) }));
        await storage.commitOffsets(group, offsets);
        expect(new Set(await storage.committedOffsets(group))).toEqual(new Set(offsets));
      }
      if (group.length === 500) expect([...store.objects.keys()].join()).toContain(`p/groups/${group}/s/`);
      await storage.deleteGroup(group);
      expect(await storage.committedOffsets(group)).toEqual([]);
    }
  });

  it('a prefix that leaves no room for keys is an invalid argument', async () => {
    await using store = await SmallS3.start();
    const options = { ...store.options, prefix: 'p'.repeat(1_024) };
    expect(await codeOf(openS3Storage(options, { clock: systemClock }))).toBe('INVALID_ARGUMENT');
  });
});

describe('a store whose clock differs', () => {
  it.each([-10, 10])('by %i hours retains objects that are recent by its own clock', async (hours) => {
    await using store = await SmallS3.start();
    store.aheadMs = hours * 3_600_000;
    const clock = new ManualClock({ wallTimeMs: systemClock.wallTime() });
    await using storage = await openS3Storage({ ...store.options, retentionIntervalMs: 1_000 }, { clock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    for (const text of ['a', 'b', 'c']) await storage.append(shard, [record(text)]);
    await storage.trim(shard, parseOffset(2));
    const stored = () => [...store.objects.keys()].filter((key) => key.startsWith('p/log/')).length;
    const kept = () => [...store.objects.keys()].filter((key) => key.startsWith('p/producers/')).length;
    for (let pass = 0; pass < 100 && kept() === 0; pass++) await clock.advanceAndSettle(1_000);
    await clock.advanceAndSettle(1_000);
    expect(stored()).toBe(3);
    // from the probe; none is retried
    expect(store.questions.filter(({ answer }) => answer.status === 412)).toHaveLength(1);
    clock.advance(3_600_000);
    for (let pass = 0; pass < 300 && stored() > 1; pass++) await clock.advanceAndSettle(1_000);
    expect(stored()).toBe(1);
  });
});

it('a resumed machine appends after the records of other writers, even if most were deleted', async () => {
  await using store = await SmallS3.start();
  const sleeper = new ManualClock({ wallTimeMs: systemClock.wallTime() });
  const awake = new ManualClock({ wallTimeMs: systemClock.wallTime() });
  await using suspended = await openS3Storage(store.options, { clock: sleeper });
  const shard = await suspended.createShard('shard', { cleanup: 'keep' });
  await suspended.append(shard, [record('a')]);

  await using other = await openS3Storage({ ...store.options, retentionIntervalMs: 1_000 }, { clock: awake });
  for (const text of ['b', 'c', 'd']) await other.append(shard, [record(text)]);
  await other.trim(shard, parseOffset(3));
  awake.advance('2h');
  const stored = () => [...store.objects.keys()].filter((key) => key.startsWith('p/log/')).length;
  for (let pass = 0; pass < 300 && stored() > 1; pass++) await awake.advanceAndSettle(1_000);
  expect(stored()).toBe(1);

  sleeper.suspend('2h');
  await suspended.append(shard, [record('e')]);
  expect(texts((await other.read(shard, { ...all, from: parseOffset(3) })).records)).toEqual(['d', 'e']);
});

it('does not confirm an append during which the machine was suspended, because its key may have been merged', async () => {
  await using store = await SmallS3.start();
  const clock = new ManualClock({ wallTimeMs: systemClock.wallTime() });
  await using storage = await openS3Storage({ ...store.options, appendTimeoutMs: 1 }, { clock });
  const shard = await storage.createShard('shard', { cleanup: 'keep' });
  store.fault = ({ method, key }) => void (method === 'PUT' && key.startsWith('p/log/') && clock.advance('2h'));
  expect(await codeOf(storage.append(shard, [record('a')]))).toBe('UNKNOWN_OUTCOME');
});

it('keeps an old object that is only partly trimmed', async () => {
  await using store = await SmallS3.start();
  const clock = new ManualClock({ wallTimeMs: systemClock.wallTime() });
  await using storage = await openS3Storage({ ...store.options, retentionIntervalMs: 1_000 }, { clock });
  const shard = await storage.createShard('shard', { cleanup: 'keep' });
  for (const batch of [['a'], ['b', 'c'], ['d']])
    await storage.append(
      shard,
      batch.map((text) => record(text)),
    );
  await storage.trim(shard, parseOffset(2));
  clock.advance('2h');
  const stored = () => [...store.objects.keys()].filter((key) => key.startsWith('p/log/')).length;
  await until(() => stored() !== 3, { step: () => clock.advanceAndSettle(1_000) });
  await storage.close();
  await using again = await openS3Storage(store.options, { clock });
  expect(texts((await again.read(shard, { ...all, from: parseOffset(2) })).records)).toEqual(['c', 'd']);
});

it('continues offsets and timestamps of a fully trimmed shard after a restart with a clock that lags', async () => {
  await using store = await SmallS3.start();
  const clock = new ManualClock({ wallTimeMs: systemClock.wallTime() });
  await using storage = await openS3Storage({ ...store.options, retentionIntervalMs: 1_000 }, { clock });
  const shard = await storage.createShard('shard', { cleanup: 'keep' });
  for (const text of ['a', 'b', 'c']) await storage.append(shard, [record(text)]);
  const lastTimestampMs = clock.wallTime();
  await storage.trim(shard, parseOffset(3));
  clock.advance('2h');
  const stored = () => [...store.objects.keys()].filter((key) => key.startsWith('p/log/')).length;
  await until(() => stored() !== 3, { step: () => clock.advanceAndSettle(1_000) });
  await storage.close();
  const lagging = new ManualClock({ wallTimeMs: lastTimestampMs - 60_000 });
  await using again = await openS3Storage(store.options, { clock: lagging });
  await again.append(shard, [record('d')]);
  const { records } = await again.read(shard, { ...all, from: parseOffset(3) });
  expect(texts(records)).toEqual(['d']);
  expect(records[0]?.timestampMs).toBeGreaterThanOrEqual(lastTimestampMs);
});

describe('an Amazon S3 bucket', () => {
  const before = { ...process.env };
  afterEach(() => {
    process.env = { ...before };
  });

  /** Returns the regions for which requests are signed, in order. */
  async function regionsAsked(environment: Record<string, string>, region: { region?: string } = {}) {
    await using store = await SmallS3.start();
    const { endpoint, ...options } = store.options;
    Object.assign(process.env, { AWS_ENDPOINT_URL_S3: endpoint, AWS_CONFIG_FILE: '/none', ...environment });
    store.fault = (question) =>
      question.region === 'eu-north-1'
        ? undefined
        : { status: 301, error: 'PermanentRedirect', headers: { 'x-amz-bucket-region': 'eu-north-1' } };
    const objects = await S3ObjectStore.load({ ...options, ...region });
    await Promise.all([objects.probe(), objects.probe()]); // neither fails because the other one has found the region
    objects.close();
    return [...new Set(store.questions.map((question) => question.region))];
  }

  it('is looked up in the configured region, otherwise in that of the environment, and then where Amazon redirects', async () => {
    expect(await regionsAsked({ AWS_REGION: 'eu-north-1' })).toEqual(['eu-north-1']);
    expect(await regionsAsked({ AWS_REGION: 'eu-west-1' })).toEqual(['eu-west-1', 'eu-north-1']);
    expect(await regionsAsked({ AWS_REGION: 'eu-west-1' }, { region: 'eu-north-1' })).toEqual(['eu-north-1']);
    expect(await regionsAsked({ AWS_REGION: '' })).toEqual(['us-east-1', 'eu-north-1']);
  });

  it('in another region is rejected with advice, if Amazon names no region', async () => {
    await using store = await SmallS3.start();
    store.fault = () => ({ status: 301, error: 'PermanentRedirect' });
    const opening = openS3Storage(store.options, { clock: systemClock });
    await expect(opening).rejects.toMatchObject({ code: 'ENGINE_UNFIT' });
    await expect(opening).rejects.toThrow('set region to that of the bucket');
  });
});

it('a bucket with Object Lock gets the required digests', async () => {
  await using store = await SmallS3.start();
  const body =
    'Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters';
  store.fault = ({ method, key, hasDigest }) => {
    if (method !== 'PUT' || hasDigest) return undefined;
    store.objects.delete(key);
    return { status: 400, error: 'InvalidRequest', body };
  };
  await using storage = await openS3Storage(store.options, { clock: systemClock });
  const shard = await storage.createShard('shard', { cleanup: 'keep' });
  await storage.append(shard, [record('a')]);
  expect(texts((await storage.read(shard, all)).records)).toEqual(['a']);
  expect(store.questions.filter(({ method, hasDigest }) => method === 'PUT' && !hasDigest)).toHaveLength(1);
});

it('rejects a directory bucket, because its listings are unordered', async () => {
  const bucket = 'messages--use1-az4--x-s3';
  expect(await codeOf(openS3Storage({ bucket }, { clock: systemClock }))).toBe('INVALID_ARGUMENT');
});

it('finds an offset by time without fetching each object that it has written', async () => {
  await using store = await SmallS3.start();
  await using storage = await openS3Storage(store.options, { clock: systemClock });
  const shard = await storage.createShard('shard', { cleanup: 'keep' });
  for (let count = 0; count < 30; count++) await storage.append(shard, [record('a')]);
  const before = store.questions.length;
  expect(await storage.offsetAtTime(shard, 0)).toBe(0);
  expect(store.questions.length - before).toBeLessThan(10);
});

it('a shard that starts at firstOffset keeps it, whatever the next process is given', async () => {
  await using store = await SmallS3.start();
  const from = parseOffset(2 ** 50);
  for (const [start, firstOffset] of [from, parseOffset(2 ** 51)].entries()) {
    await using storage = await openS3Storage(store.options, { clock: systemClock, firstOffset });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.claim(start + 1);
    await storage.append(shard, [record('a')]);
    const { records } = await storage.read(shard, { ...all, from });
    expect(records.map(({ offset }) => offset - from)).toEqual(start === 0 ? [1] : [1, 3]); // a claim takes an offset
  }
});

it('ensureShard() keeps the retention that another instance sets, before or concurrently', async () => {
  await using store = await SmallS3.start();
  await using producer = await openS3Storage(store.options);
  await using consumer = await openS3Storage(store.options);
  const config = { cleanup: 'delete', retentionMs: 86_400_000 } as const;
  await Promise.all([producer.createShard('orders', config), consumer.ensureShard('orders')]);
  await consumer.ensureShard('orders');
  expect((await consumer.describeShard('orders')).config).toEqual(config);
});
