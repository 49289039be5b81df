import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock, type Timer } from '@robustmq/stdx/clock';
import { S3ObjectStore, type S3ObjectStoreOptions } from '@robustmq/storage-adapter/external';
import { SmallS3 } from '../../storage-adapter/test/fake-s3-server.js';
import { findMinio, MinioServer } from '../../storage-adapter/test/minio-server.js';
import { openSource } from '../src/backups/backup-location.js';
import { prune } from '../src/backups/catalog.js';
import { S3Store } from '../src/backups/s3-store.js';

const FILE = 'files/2026-01-01T00-00-00Z-0000000a-000001.records';
const never = new AbortController().signal;

/** Skips the delays between retries. */
class ImpatientClock extends ManualClock {
  override setTimer(_: number, fire: () => void): Timer {
    const immediate = setImmediate(fire);
    return { cancel: () => clearImmediate(immediate) };
  }
}

const storeOf = (options: S3ObjectStoreOptions, stop = never) =>
  new S3Store(options, { clock: new ImpatientClock(), stop });

describe('a backup location', () => {
  const open = (from: string) => openSource(from, loadConfig({}), never);

  it.each([
    ['s3://bucket', 's3://bucket', undefined],
    ['s3://bucket/a b/c/', 's3://bucket/a b/c', undefined],
    ['s3://bucket/2026-01-01T00-00-00Z-0000000a', 's3://bucket', '2026-01-01T00-00-00Z-0000000a'],
    ['s3://bucket/a/2026-01-01T00-00-00Z-0000000a.json', 's3://bucket/a', '2026-01-01T00-00-00Z-0000000a'],
  ])('accepts %s', (from, location, name) => {
    expect(open(from)).toMatchObject({ store: { location }, name });
  });

  it.each([
    's3://',
    's3:/bucket',
    's3://id:hunter2@bucket',
    's3://bucket/a//b',
    's3://bucket/../a',
    's3://bucket/a?region=x',
    'gs://bucket',
  ])('rejects %s without repeating it', (from) => {
    expect(() => open(from)).toThrow(
      /^a backup location is a directory, such as \/backup, or s3:\/\/BUCKET\/PREFIX\. [\w ,]+\[backup\.s3\]$/,
    );
  });
});

describe('S3Store on a simulated store', () => {
  it('lists more than one page, and only the files of its prefix', async () => {
    await using server = await SmallS3.start();
    const names = Array.from({ length: 2_001 }, (_, at) => `files/${at}`).sort();
    for (const key of [...names.map((name) => `p/${name}`), 'p/nested/files/1', 'p2/files/1'])
      server.objects.set(key, { body: Buffer.from('x'), modifiedMs: 0 });
    expect(await storeOf(server.options).list()).toEqual(names.map((name) => ({ name, bytes: 1 })));
  });

  it('retries after the SDK has stopped retrying', async () => {
    await using server = await SmallS3.start();
    server.fault = () => (server.questions.length <= 4 ? 'lost' : undefined);
    await expect(storeOf(server.options).put(FILE, [Buffer.from('x')])).resolves.toBeUndefined();
    expect(server.questions).toHaveLength(5);
  });

  it('fails after six timeouts, and then sends no further requests', async () => {
    await using server = await SmallS3.start();
    server.fault = () => 'silent';
    const store = storeOf({ ...server.options, socketTimeoutMs: 20 });
    const failure = await store.list().catch((error: unknown) => error);
    expect(failure).toMatchObject({ code: 'BACKUP_FAILED', message: expect.stringMatching(/does not respond/) });
    await expect(store.delete(FILE)).rejects.toBe(failure);
    expect(server.questions.length).toBeLessThanOrEqual(6);
  });

  it('does not retry after an interrupt', async () => {
    await using server = await SmallS3.start();
    server.fault = () => 'lost';
    await expect(storeOf(server.options, AbortSignal.abort()).list()).rejects.toMatchObject({ code: 'INTERRUPTED' });
  });
});

(findMinio('backups in S3') ? describe : describe.skip)('S3Store on MinIO', () => {
  const content = randomBytes(17 * MiB);
  let server: MinioServer;
  const optionsOf = (prefix: string) => ({
    bucket: 'backups',
    endpoint: server.endpoint,
    credentials: server.credentials,
    prefix,
  });

  beforeAll(async () => {
    server = await MinioServer.start('backups');
  }, 120_000);

  afterAll(() => server?.stop());

  it.each([0, 8 * MiB, 8 * MiB + 1, 17 * MiB])(
    'stores %d bytes as one object',
    async (bytes) => {
      const store = storeOf(optionsOf(`size-${bytes}/`));
      const expected = content.subarray(0, bytes);
      await store.put(FILE, [expected.subarray(0, 1000), expected.subarray(1000)]);
      expect(await store.list()).toEqual([{ name: FILE, bytes }]);
      expect((await buffer(store.get(FILE))).equals(expected)).toBe(true);
    },
    60_000,
  );

  /** Uploads one part, and runs `interrupt` while the upload is open. Returns the error and a probe for the upload. */
  async function interruptUpload(prefix: string, interrupt: () => Promise<void>) {
    const store = storeOf(optionsOf(prefix));
    const objects = await S3ObjectStore.load(optionsOf(prefix));
    let id = '';
    async function* chunks(): AsyncGenerator<Buffer> {
      yield content.subarray(0, 9 * MiB);
      id = (await objects.read(`${FILE}.tmp`))?.toString().trim().split(' ')[1] ?? '';
      await interrupt();
    }
    const error = await store.put(FILE, chunks()).catch((thrown: unknown) => thrown);
    return { error, addPart: () => objects.uploadPart({ key: FILE, id }, 2, Buffer.from('x')) };
  }

  it('stores a file although the response to its completion is lost, and the store refuses the repeat', async () => {
    const { completeUpload } = S3ObjectStore.prototype;
    using _ = jest.spyOn(S3ObjectStore.prototype, 'completeUpload').mockImplementationOnce(async function (
      this: S3ObjectStore,
      ...request
    ) {
      await completeUpload.apply(this, request);
      await completeUpload.apply(this, request); // as the SDK does after a reset connection
    });
    const store = storeOf(optionsOf('repeated/'));
    await store.put(FILE, [content]);
    expect(await store.list()).toEqual([{ name: FILE, bytes: content.length }]);
  }, 60_000);

  it('fails if the upload was aborted before its completion', async () => {
    const { completeUpload } = S3ObjectStore.prototype;
    using _ = jest.spyOn(S3ObjectStore.prototype, 'completeUpload').mockImplementationOnce(async function (
      this: S3ObjectStore,
      upload,
      etags,
    ) {
      await this.abortUpload(upload);
      await completeUpload.call(this, upload, etags);
    });
    await expect(storeOf(optionsOf('aborted/')).put(FILE, [content])).rejects.toThrow(/NoSuchUpload/);
  }, 60_000);

  it('aborts the upload if its source fails', async () => {
    const failure = new Error('the source failed');
    const { error, addPart } = await interruptUpload('source/', () => Promise.reject(failure));
    expect(error).toBe(failure);
    expect(await storeOf(optionsOf('source/')).list()).toEqual([]);
    await expect(addPart()).rejects.toThrow(/NoSuchUpload/);
  }, 60_000);

  it('shows no partial file after a failed upload, and the next run aborts that upload', async () => {
    const { error, addPart } = await interruptUpload('outage/', () => server.takeSecret('another'));
    expect(error).toMatchObject({ code: 'BACKUP_FAILED' });
    await server.takeSecret('usual');
    const store = storeOf(optionsOf('outage/'));
    expect(await store.list()).toMatchObject([{ name: `${FILE}.tmp` }]);
    await addPart();
    await prune(store, { run: '2026-01-02T00-00-00Z-0000000a', confirm: async () => {} });
    expect(await store.list()).toEqual([]);
    await expect(addPart()).rejects.toThrow(/NoSuchUpload/);
  }, 120_000);

  it('explains a missing bucket, wrong keys and a missing file', async () => {
    const options = optionsOf('errors/');
    const credentials = { ...server.credentials, secretAccessKey: 'wrong' };
    await expect(storeOf({ ...options, bucket: 'missing' }).list()).rejects.toThrow(/NoSuchBucket.*; create it/);
    await expect(storeOf({ ...options, credentials }).list()).rejects.toThrow(/check the credentials.*\[backup\.s3\]/);
    await expect(buffer(storeOf(options).get(FILE))).rejects.toThrow(`s3://backups/errors/${FILE}: it does not exist`);
  }, 60_000);
});
