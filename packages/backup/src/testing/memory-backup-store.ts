import { RuntimeError } from '@robustmq/node-runtime';
import type { BackupStore, Chunks, StoreEntry } from '../backups/backup-store.js';

/** Small enough that a page spans several chunks. */
const CHUNK_BYTES = 1000;

export class MemoryBackupStore implements BackupStore {
  readonly location = 'memory';
  /** In the order of their completion. */
  readonly files = new Map<string, Buffer>();

  async put(name: string, chunks: Chunks): Promise<void> {
    const parts: Buffer[] = [];
    for await (const chunk of chunks) parts.push(chunk);
    this.files.set(name, Buffer.concat(parts));
  }

  async *get(name: string): AsyncGenerator<Buffer> {
    const file = this.files.get(name);
    if (!file) throw new RuntimeError('BACKUP_FAILED', `cannot read ${name}`);
    for (let at = 0; at < file.length; at += CHUNK_BYTES) yield file.subarray(at, at + CHUNK_BYTES);
  }

  async list(): Promise<readonly StoreEntry[]> {
    return [...this.files].map(([name, { length }]) => ({ name, bytes: length }));
  }

  async delete(name: string): Promise<void> {
    this.files.delete(name);
  }
}
