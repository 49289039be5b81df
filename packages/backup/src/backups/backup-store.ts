import { createHash } from 'node:crypto';
import { RuntimeError } from '@robustmq/node-runtime';

export interface StoreEntry {
  readonly name: string;
  readonly bytes: number;
}

export type Chunks = AsyncIterable<Buffer> | Iterable<Buffer>;

/**
 * The location of backups, such as a directory. Names are `<name>` or `files/<name>`. All methods reject with
 * BACKUP_FAILED.
 */
export interface BackupStore {
  /** For messages. Contains no credentials. */
  readonly location: string;
  /**
   * True if reads are slow or billed, and the store itself guards against corruption. Before a backup reuses a file of
   * an earlier backup, it then checks only the size instead of the checksum.
   */
  readonly isRemote?: boolean;
  /**
   * Stores a file durably and atomically. If `chunks` throws, rejects with that error. After a crash, list() may show
   * the incomplete file with the suffix `.tmp`.
   */
  put(name: string, chunks: Chunks): Promise<void>;
  get(name: string): AsyncIterable<Buffer>;
  /** Returns all files. A location that does not exist has none. */
  list(): Promise<readonly StoreEntry[]>;
  /** Deletes a file durably, if it exists. */
  delete(name: string): Promise<void>;
}

/** The names that a store accepts and lists. A user may give a manifest any name. */
export const SAFE_NAME = /^(files\/\w[\w.-]*|(?!\.\.?$)[^/\\\p{Cc}]+)$/u;

export interface BackupFile extends StoreEntry {
  readonly sha256: string;
}

export async function putFile(store: BackupStore, name: string, chunks: Chunks): Promise<BackupFile> {
  const hash = createHash('sha256');
  let bytes = 0;
  async function* hashed(): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      hash.update(chunk);
      bytes += chunk.length;
      yield chunk;
    }
  }
  await store.put(name, hashed());
  return { name, bytes, sha256: hash.digest('hex') };
}

/** Yields the content of a file, then throws BACKUP_DAMAGED if its size or checksum is wrong. */
export async function* readFile(store: BackupStore, file: BackupFile): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  let bytes = 0;
  for await (const chunk of store.get(file.name)) {
    bytes += chunk.length;
    if (bytes > file.bytes) break;
    hash.update(chunk);
    yield chunk;
  }
  if (bytes !== file.bytes) throw damaged(store, file.name, `its size is not ${file.bytes} bytes`);
  if (hash.digest('hex') !== file.sha256) throw damaged(store, file.name, 'its checksum does not match');
}

/** Reads a whole file. Errors: BACKUP_DAMAGED. */
export async function verifyFile(store: BackupStore, file: BackupFile): Promise<void> {
  for await (const _ of readFile(store, file));
}

export function damaged({ location }: BackupStore, name: string, why: string): RuntimeError {
  return new RuntimeError('BACKUP_DAMAGED', `${name} in ${location} is damaged: ${why}`);
}
