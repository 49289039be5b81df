// Stores backups in an S3 bucket, with the same names and contents as in a directory.
//
// A file larger than one part is a multipart upload. While it is in progress, the object `<name>.tmp` holds the upload
// id, and deleting that object aborts the upload. ListMultipartUploads is not an alternative: it needs a permission on
// the whole bucket, and MinIO does not support it with a prefix.

import { RuntimeError } from '@robustmq/node-runtime';
import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { StorageError } from '@robustmq/storage-adapter';
import { S3ObjectStore, type S3ObjectStoreOptions, type Upload } from '@robustmq/storage-adapter/external';
import { type BackupStore, type Chunks, SAFE_NAME, type StoreEntry } from './backup-store.js';

export interface S3StoreDeps {
  readonly clock: Clock;
  /** Ends the retries. */
  readonly stop: AbortSignal;
}

/** The unit of uploads, downloads and retries, and the most that is held in memory. S3 requires at least 5 MiB. */
const PART_BYTES = 8 * MiB;
/** The limits of S3. */
const PARTS_MAX = 10_000;
const PAGE_KEYS_MAX = 1_000;

const MARKER_SUFFIX = '.tmp';
const MARKER = /^upload (\S+)\n$/;
const MARKER_BYTES_MAX = 4096;

/** Outlasts a restart of the object store. An attempt fails after 30 s without a response. */
const RETRY_DELAYS_MS = [500, 1_000, 2_000, 4_000, 8_000];
/** No attempt starts later than this after the first one. */
const RETRY_MS_MAX = 60_000;

export class S3Store implements BackupStore {
  readonly location: string;
  readonly isRemote = true;
  readonly #options: S3ObjectStoreOptions;
  readonly #deps: S3StoreDeps;
  /** Loaded on first use, so that a missing SDK is recorded as a failed backup like any other error. */
  #objects: Promise<S3ObjectStore> | undefined;
  /** Set once a request has exhausted its retries. Later requests, such as those of the cleanup, fail at once. */
  #outage: RuntimeError | undefined;

  /** `options.prefix` is empty or ends with a slash. */
  constructor(options: S3ObjectStoreOptions, deps: S3StoreDeps) {
    this.location = `s3://${options.bucket}/${options.prefix}`.slice(0, -1);
    this.#options = options;
    this.#deps = deps;
  }

  async put(name: string, chunks: Chunks): Promise<void> {
    assert(SAFE_NAME.test(name), 'a name stays inside the prefix', name);
    const write = <Result>(send: (objects: S3ObjectStore) => Promise<Result>) => this.#request('write', name, send);
    const marker = name + MARKER_SUFFIX;
    const etags: string[] = [];
    let started: Upload | undefined;
    try {
      for await (const { bytes, isLast } of partsOf(chunks)) {
        if (isLast && !started) return await write((objects) => objects.overwrite(name, bytes));
        if (etags.length === PARTS_MAX)
          throw new RuntimeError(
            'BACKUP_FAILED',
            `${name} exceeds ${PARTS_MAX} parts of 8 MiB. Back up to a directory`,
          );
        started ??= await write((objects) => objects.startUpload(name));
        const upload = started;
        if (etags.length === 0)
          await write((objects) => objects.overwrite(marker, Buffer.from(`upload ${upload.id}\n`)));
        etags.push(await write((objects) => objects.uploadPart(upload, etags.length + 1, bytes)));
        const size = (etags.length - 1) * PART_BYTES + bytes.length;
        if (isLast) await write((objects) => complete(objects, upload, { etags, size }));
      }
      await write((objects) => objects.delete([marker]));
    } catch (error) {
      if (started) await this.delete(marker).catch(() => {}); // the next run tries again
      throw error;
    }
  }

  async *get(name: string): AsyncGenerator<Buffer> {
    for (let from = 0; ; from += PART_BYTES) {
      const part = await this.#request('read', name, (objects) => objects.read(name, { from, bytes: PART_BYTES }));
      if (!part) throw new RuntimeError('BACKUP_FAILED', `cannot read ${this.location}/${name}: it does not exist`);
      // Readers decode a chunk at a time, so a smaller chunk needs less memory.
      for (let at = 0; at < part.length; at += MiB) yield part.subarray(at, at + MiB);
      if (part.length !== PART_BYTES) return;
    }
  }

  async list(): Promise<readonly StoreEntry[]> {
    const entries: StoreEntry[] = [];
    for (let after: string | undefined; ; ) {
      const range = { max: PAGE_KEYS_MAX, ...(after !== undefined && { after }) };
      const page = await this.#request('list', '', (objects) => objects.list('', range));
      for (const { key, size } of page) if (SAFE_NAME.test(key)) entries.push({ name: key, bytes: size });
      if (page.length < PAGE_KEYS_MAX) return entries;
      after = page.at(-1)?.key;
    }
  }

  async delete(name: string): Promise<void> {
    assert(SAFE_NAME.test(name), 'a name stays inside the prefix', name);
    await this.#request('delete', name, async (objects) => {
      if (name.endsWith(MARKER_SUFFIX)) {
        const marker = await objects.read(name, { from: 0, bytes: MARKER_BYTES_MAX });
        const id = MARKER.exec(marker?.toString() ?? '')?.[1];
        if (id !== undefined) await objects.abortUpload({ key: name.slice(0, -MARKER_SUFFIX.length), id });
      }
      await objects.delete([name]);
    });
  }

  /** Sends an idempotent request, and retries it after a transient error. */
  async #request<Result>(
    action: string,
    name: string,
    send: (objects: S3ObjectStore) => Promise<Result>,
  ): Promise<Result> {
    if (this.#outage) throw this.#outage;
    const { clock, stop } = this.#deps;
    const deadlineMs = clock.now() + RETRY_MS_MAX;
    for (let attempt = 0; ; attempt++) {
      try {
        this.#objects ??= S3ObjectStore.load(this.#options);
        return await send(await this.#objects);
      } catch (cause) {
        if (!(cause instanceof StorageError)) throw cause;
        const failure = (why: string) =>
          new RuntimeError('BACKUP_FAILED', `cannot ${action} ${this.location}/${name}: ${why}`, { cause });
        const permanent = explainPermanent(cause);
        if (permanent !== undefined) throw failure(permanent);
        const delayMs = RETRY_DELAYS_MS[attempt] ?? Number.POSITIVE_INFINITY;
        if (clock.now() + delayMs > deadlineMs)
          this.#outage = failure(`${cause.message}. Check backup.s3.endpoint and the network, then try again`);
        else await pause(clock, delayMs, stop);
        if (stop.aborted)
          this.#outage = new RuntimeError('INTERRUPTED', `interrupted while waiting for ${this.location}`);
        if (this.#outage) throw this.#outage;
      }
    }
  }
}

/** A store may answer a repeated completion with NoSuchUpload, so the object decides whether it has succeeded. */
async function complete(
  objects: S3ObjectStore,
  upload: Upload,
  { etags, size }: { readonly etags: readonly string[]; readonly size: number },
): Promise<void> {
  try {
    await objects.completeUpload(upload, etags);
  } catch (error) {
    const end = await objects.read(upload.key, { from: size - 1, bytes: 2 }).catch(() => undefined);
    if (end?.length !== 1) throw error;
  }
}

/** Returns the message for a permanent error, or undefined if a retry may succeed. */
function explainPermanent({ code, next, message, cause }: StorageError): string | undefined {
  if (cause instanceof Error && cause.name === 'CredentialsProviderError')
    return `no credentials were found (${cause.message}). Set backup.s3.access_key_id and backup.s3.secret_access_key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`;
  if (next !== 'never') return undefined;
  return code === 'CLIENT_MISSING' ? message : `${message}. The settings are in [backup.s3]`;
}

/** Yields at least one part. All parts share one buffer, so each is valid only until the next is requested. */
async function* partsOf(chunks: Chunks): AsyncGenerator<{ readonly bytes: Buffer; readonly isLast: boolean }> {
  const buffer = Buffer.allocUnsafe(PART_BYTES);
  let filled = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; ) {
      if (filled === PART_BYTES) {
        yield { bytes: buffer, isLast: false };
        filled = 0;
      }
      const copied = chunk.copy(buffer, filled, at);
      filled += copied;
      at += copied;
    }
  }
  yield { bytes: buffer.subarray(0, filled), isLast: true };
}
