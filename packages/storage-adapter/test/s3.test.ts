import fs from 'node:fs/promises';
import { createRequire } from 'node:module';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { ListObjectsV2Command, S3Client } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { openS3Storage, S3ObjectStore } from '../src/external/index.js';
import { parseOffset, type ShardId } from '../src/index.js';
import { describeShardStorage } from '../src/suite/index.js';
import { codeOf, record, texts } from '../src/suite/suite-context.js';
import { findMinio, MinioServer } from './minio-server.js';

/** A small S3 server in this process; it has no types. */
const S3rver = createRequire(import.meta.url)('s3rver') as new (
  options: object,
) => {
  run(): Promise<{ readonly port: number }>;
  close(): Promise<void>;
}; // as documented

(findMinio('storage in s3') ? describe : describe.skip)('s3', () => {
  let server: MinioServer;
  let client: S3Client;
  beforeAll(async () => {
    server = await MinioServer.start('messages');
    const { endpoint, credentials } = server;
    client = new S3Client({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true });
  });
  afterAll(async () => {
    client?.destroy();
    await server?.stop(); // undefined when it did not start
  });

  const options = (prefix: string) => {
    const { endpoint, credentials } = server;
    return { bucket: 'messages', endpoint, credentials, prefix };
  };
  const open = (prefix: string) => openS3Storage(options(prefix), { clock: systemClock });
  const keysBelow = async (prefix: string) => {
    const { Contents = [] } = await client.send(new ListObjectsV2Command({ Bucket: 'messages', Prefix: prefix }));
    return Contents.map(({ Key }) => Key ?? '');
  };
  const all = { from: parseOffset(0), maxRecords: 10_000, maxBytes: 1e9 };

  describeShardStorage('s3', {
    open: (directory, clock) =>
      openS3Storage({ ...options(`${path.basename(directory)}/`), retentionIntervalMs: 2_000 }, { clock }),
    persistent: true,
    unsupportedCapabilities: ['groupGenerations', 'manyWriters'],
    clock: 'given',
    openers: 'many',
    unsupportedNames: ['', '.', '..', `${'a/'.repeat(127)}a`], // MinIO keeps objects in files
    raceRounds: 5,
    claimRounds: 2,
  });

  it('stores an append once when its response is lost', async () => {
    await using storage = await openS3Storage({ ...options('lost/'), connectTimeoutMs: 200 }, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    const appended: string[] = [];
    for (let round = 0; round < 5; round++) {
      const writing = (async () => {
        for (let i = 0; i < 10; i++) {
          await storage.append(shard, [record(`${round}/${i}`)]);
          appended.push(`${round}/${i}`);
        }
      })();
      server.pause('paused');
      await pause(systemClock, 300);
      server.pause('running');
      await writing;
    }
    expect(texts((await storage.read(shard, all)).records)).toEqual(appended);
  });

  it("lets two writers share a shard and read each other's records", async () => {
    await using one = await open('two/');
    await using two = await open('two/');
    const shard = await one.createShard('shared', { cleanup: 'keep' });
    const offsets = await Promise.all(
      Array.from({ length: 20 }, (_, i) => (i % 2 === 0 ? one : two).append(shard, [record(`${i}`)])),
    );
    expect(offsets.map(({ firstOffset }) => firstOffset as number).sort((a, b) => a - b)).toEqual(
      offsets.map((_, i) => i),
    );
    for (const storage of [one, two]) {
      expect(await storage.describeShard(shard)).toMatchObject({ end: 20 });
      expect((await storage.read(shard, all)).records).toHaveLength(20);
    }
  });

  it('merges the objects that compaction leaves, and removes the originals after an hour', async () => {
    // The server sets the object timestamps, so they are immediately old by a clock that is ahead.
    const clock = new ManualClock({ wallTimeMs: systemClock.wallTime() + 7_200_000 });
    const small = { ...options('merge/'), retentionIntervalMs: 1_000 };
    const storage = await openS3Storage(small, { clock });
    const shard = await storage.createShard('retained', { cleanup: 'compact' });
    for (let i = 0; i < 12; i++) await storage.append(shard, [record(`${i}`, { key: `k${i % 3}` })]);
    expect(await keysBelow('merge/log/')).toHaveLength(12);
    for (let pass = 0; pass < 300 && (await keysBelow('merge/log/')).length > 1; pass++) {
      await clock.advanceAndSettle(1_000);
    }
    expect(await keysBelow('merge/log/')).toHaveLength(1);
    expect(texts((await storage.read(shard, all)).records)).toEqual(['9', '10', '11']);
    await storage.close();

    await using again = await openS3Storage(small, { clock });
    expect(await again.describeShard(shard)).toMatchObject({ logStart: 0, end: 12 });
    expect(await again.append(shard, [record('12', { key: 'k0' })])).toMatchObject({ firstOffset: 12 });
    expect((await again.readByKey(shard, { key: 'k1' }))?.payload.toString()).toBe('10');
  });

  it('deduplicates a retried append across a restart, after the earlier objects are deleted', async () => {
    const clock = new ManualClock({ wallTimeMs: systemClock.wallTime() + 7_200_000 });
    const prompt = { ...options('retry/'), retentionIntervalMs: 1_000 };
    const producer = { id: 'p', epoch: 1, sequence: 0 };
    const storage = await openS3Storage(prompt, { clock });
    const shard = await storage.createShard('shard', { cleanup: 'delete' });
    await storage.append(shard, [record('a'), record('b')], { producer });
    await storage.append(shard, [record('c')]);
    await storage.trim(shard, parseOffset(2));
    for (let pass = 0; pass < 300 && (await keysBelow('retry/log/')).length > 1; pass++) {
      await clock.advanceAndSettle(1_000);
    }
    expect(await keysBelow('retry/log/')).toHaveLength(1);
    await storage.close();

    await using again = await openS3Storage(prompt, { clock });
    expect(await again.append(shard, [record('a'), record('b')], { producer })).toEqual({
      firstOffset: 0,
      lastOffset: 1,
    });
    expect(await codeOf(again.append(shard, [record('x')], { producer: { ...producer, epoch: 0 } }))).toBe(
      'PRODUCER_FENCED',
    );
  });

  it('rejects a damaged object instead of skipping it', async () => {
    const storage = await open('damaged/');
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('whole')]);
    await storage.close();
    const [key] = await keysBelow('damaged/log/');
    const { PutObjectCommand } = await import('@aws-sdk/client-s3');
    await client.send(new PutObjectCommand({ Bucket: 'messages', Key: key ?? '', Body: 'nonsense' }));
    await using again = await open('damaged/');
    expect(await codeOf(again.read(shard, all))).toBe('FAILED');
  });

  it.each([
    ['a bucket that does not exist', { bucket: 'nowhere' }, 'ENGINE_UNFIT'],
    ['wrong credentials', { credentials: { accessKeyId: 'key', secretAccessKey: 'wrong' } }, 'ENGINE_UNFIT'],
    ['no bucket at all', { bucket: 'No Bucket' }, 'INVALID_ARGUMENT'],
    ['an endpoint where nobody is', { endpoint: 'http://127.0.0.1:1', connectTimeoutMs: 300 }, 'UNAVAILABLE'],
  ])('rejects %s', async (_, wrong, code) => {
    expect(await codeOf(openS3Storage({ ...options('x/'), ...wrong }, { clock: systemClock }))).toBe(code);
  });

  it('deletes what it stored', async () => {
    await using storage = await open('gone/');
    const shard: ShardId = await storage.createShard('a/b', { cleanup: 'keep' });
    await storage.append(shard, [record('x')]);
    await storage.deleteShard(shard);
    expect((await keysBelow('gone/')).map((key) => key.split('/')[1])).toEqual(['meta', 'meta']);
  });
});

describe('a store that accepts connections but never responds', () => {
  it('times out, with an unknown outcome', async () => {
    const silent = net.createServer();
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const { port } = silent.address() as net.AddressInfo; // it listens on TCP
    const credentials = { accessKeyId: 'key', secretAccessKey: 'secret' };
    const endpoint = `http://127.0.0.1:${port}`;
    const objects = await S3ObjectStore.load({
      bucket: 'messages',
      endpoint,
      credentials,
      prefix: '',
      socketTimeoutMs: 100,
    });
    expect(await codeOf(objects.read('key'))).toBe('UNAVAILABLE');
    expect(await codeOf(objects.put('key', Buffer.from('x')))).toBe('UNKNOWN_OUTCOME');
    objects.close();
    silent.close();
  });
});

describe('a store that ignores If-None-Match', () => {
  it('is rejected, because two writers would use the same offsets', async () => {
    const directory = await fs.mkdtemp(path.join(os.tmpdir(), 's3rver-'));
    const s3rver = new S3rver({
      port: 0,
      silent: true,
      directory,
      configureBuckets: [{ name: 'messages', configs: [] }],
    });
    const { port } = await s3rver.run();
    try {
      const credentials = { accessKeyId: 'S3RVER', secretAccessKey: 'S3RVER' };
      const opening = openS3Storage(
        { bucket: 'messages', endpoint: `http://127.0.0.1:${port}`, credentials },
        { clock: systemClock },
      );
      expect(await codeOf(opening)).toBe('ENGINE_UNFIT');
      await expect(opening).rejects.toThrow('If-None-Match');
    } finally {
      await s3rver.close();
      await fs.rm(directory, { recursive: true });
    }
  });
});
