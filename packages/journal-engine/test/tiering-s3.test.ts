// Tiering end to end: real files, a real object store, the client the server uses.

import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { DeleteObjectCommand, ListObjectsV2Command, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import type { Offset } from '@robustmq/storage-adapter';
import { S3ObjectStore } from '@robustmq/storage-adapter/external';
import { nodeDisk } from '@robustmq/wal';
import { findMinio, MinioServer } from '../../storage-adapter/test/minio-server.js';
import { startJournal } from '../src/start-journal.js';
import { readAll, texts } from './simulated-journal.js';

(findMinio('tiering to s3') ? describe : describe.skip)('tiering to an object store', () => {
  const Bucket = 'old-segments';
  let server: MinioServer;
  let stopped: Promise<void> | undefined;
  const stop = () => {
    stopped ??= server?.stop(); // undefined when it did not start
    return stopped;
  };
  let client: S3Client;
  let directory: string;
  beforeAll(async () => {
    directory = await fs.mkdtemp(path.join(os.tmpdir(), 'tiering-'));
    server = await MinioServer.start(Bucket);
    const { endpoint, credentials } = server;
    client = new S3Client({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true });
  });
  afterAll(async () => {
    client?.destroy();
    await stop();
    await fs.rm(directory, { recursive: true, force: true });
  });

  it('offloads segments, reads them after a restart, and reports their errors', async () => {
    const { endpoint, credentials } = server;
    const objects = await S3ObjectStore.load({ bucket: Bucket, endpoint, credentials, prefix: 'c/journal/' });
    await objects.probe();
    const meta = createMemoryMeta({ clock: systemClock });
    const options = {
      directory,
      segmentBytes: 16 * 1024,
      tailCacheBytes: 0,
      flushBytes: 1,
      tierAfterMs: 0,
      tierKeepLocalBytes: 0,
      tierKeepShardBytes: 0,
      tierPartBytes: 5_000,
      tierCacheBytes: 0,
      diskReserveBytes: 0,
    };
    const start = () => startJournal(options, { disk: nodeDisk(), clock: systemClock, meta: meta.connect(), objects });
    const logFiles = async () =>
      (await fs.readdir(path.join(directory, 'segments'))).filter((name) => name.endsWith('.log'));
    let journal = await start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const expected: string[] = [];
    for (let i = 0; i < 300; i++) {
      const text = `${i}-${'x'.repeat(300)}`;
      const { firstOffset } = await journal.storage.append(shard, texts(text));
      expected.push(`${firstOffset}:${text}`);
    }
    await journal.checkpoint();
    const before = (await logFiles()).length;
    expect(before).toBeGreaterThan(4);
    await journal.runMaintenance();
    expect(await logFiles()).toHaveLength(2); // the newest closed one and the open one
    expect(await readAll(journal, shard)).toEqual(expected);
    await journal.close();

    journal = await start();
    expect(await readAll(journal, shard)).toEqual(expected);
    const { Contents = [] } = await client.send(new ListObjectsV2Command({ Bucket, Prefix: 'c/journal/segments/' }));
    const [Key = '', second = ''] = Contents.map((object) => object.Key ?? '').filter((key) => !key.endsWith('index'));
    await client.send(new PutObjectCommand({ Bucket, Key, Body: 'nonsense' }));
    expect(await codeOf(readFrom(0))).toBe('FAILED');
    await client.send(new DeleteObjectCommand({ Bucket, Key: second }));
    expect(await codeOf(readFrom(30))).toBe('FAILED');
    await journal.storage.trim(shard, 150 as Offset);
    expect(await codeOf(readFrom(30))).toBe('OFFSET_OUT_OF_RANGE');
    expect(await readAll(journal, shard)).toEqual(expected.slice(150));
    await stop();
    expect(await codeOf(readFrom(150))).toBe('UNAVAILABLE');
    expect((await readFrom(299)).records).toHaveLength(1);
    await journal.close();
    objects.close();

    function readFrom(from: number) {
      return journal.storage.read(shard, { from: from as Offset, maxRecords: 10, maxBytes: 1e6 });
    }
  });
});

const codeOf = async (promise: Promise<unknown>) =>
  await promise.then(
    () => 'done',
    (error: { code: string }) => error.code,
  );
