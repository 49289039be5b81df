// A ballast file reserves disk space that is released when the disk is full. Without it, a node on a full disk would be
// stuck until an operator frees space. It could not persist a Raft vote, write the first entry of a term, or reopen a
// log.

import { randomBytes } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Disk } from './disk.js';

const CHUNK_BYTES = MiB;

export interface DiskSpaceReserveOptions {
  readonly path: string;
  readonly bytes: number;
}

/**
 * A file that occupies space until it is released. No method rejects, because a node works without ballast until its
 * disk is full.
 */
export class DiskSpaceReserve {
  readonly #options: DiskSpaceReserveOptions;
  readonly #deps: { readonly disk: Disk; readonly logger: Logger };
  /** `zeros`: an earlier version created the file and filled it with zeros. */
  #state: 'unknown' | 'held' | 'zeros' | 'given-up' = 'unknown';

  constructor(options: DiskSpaceReserveOptions, deps: { readonly disk: Disk; readonly logger: Logger }) {
    assert(options.bytes >= 0, 'the ballast size is not negative');
    this.#options = options;
    this.#deps = deps;
  }

  get bytes(): number {
    return this.#options.bytes;
  }

  /** Returns whether the file exists, even if an earlier process created it. */
  async isHeld(): Promise<boolean> {
    if (this.#state === 'unknown') this.#state = await this.#find();
    return this.#state !== 'given-up';
  }

  async hold(): Promise<void> {
    if ((await this.isHeld()) && this.#state !== 'zeros') return;
    const { path, bytes } = this.#options;
    try {
      const file = await this.#deps.disk.open(path, 'read-write');
      try {
        await file.write(incompressible(bytes), 0); // forces the blocks to be allocated
        await file.datasync();
      } finally {
        await file.close();
      }
      this.#state = 'held';
    } catch (error) {
      this.#deps.logger.debug({ path, error: errorMessage(error) }, 'the ballast cannot be allocated');
      await this.giveUp();
    }
  }

  async giveUp(): Promise<void> {
    this.#state = 'given-up';
    await this.#remove();
  }

  async #find(): Promise<'held' | 'zeros' | 'given-up'> {
    const { path, bytes } = this.#options;
    const { disk } = this.#deps;
    try {
      if (!(await disk.exists(path))) return 'given-up';
      const file = await disk.open(path, 'read');
      try {
        const first = Buffer.alloc(Math.min(bytes, 16));
        if ((await file.size()) !== bytes) return 'given-up';
        await file.read(first, 0);
        return first.some((byte) => byte !== 0) ? 'held' : 'zeros';
      } finally {
        await file.close();
      }
    } catch {
      return 'given-up'; // hold() retries
    }
  }

  async #remove(): Promise<void> {
    const { path } = this.#options;
    await this.#deps.disk.remove(path).catch((error: unknown) => {
      this.#deps.logger.debug({ path, error: errorMessage(error) }, 'the ballast cannot be removed');
    });
  }
}

/**
 * Returns random data, because compressing file systems such as ZFS and Btrfs store zeros as a hole. They compress
 * blocks of at most 1 MiB, so repeating one random chunk is enough. A full-size buffer would stay in memory until the
 * next garbage collection, and an idle node never runs one.
 */
function incompressible(bytes: number): Buffer[] {
  const chunk = randomBytes(Math.min(bytes, CHUNK_BYTES));
  const parts: Buffer[] = [];
  for (let left = bytes; left > 0; left -= chunk.length) parts.push(chunk.subarray(0, left));
  return parts;
}
