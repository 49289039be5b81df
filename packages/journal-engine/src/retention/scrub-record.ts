// The file `scrubbed` has the time of the scrubber's last complete pass, in milliseconds since 1970.

import { join } from 'node:path';
import { type Disk, writeFileDurably } from '@robustmq/wal';

const BYTES_MAX = 32;

export class ScrubRecord {
  readonly #disk: Disk;
  readonly #path: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#path = join(directory, 'scrubbed');
  }

  /** Returns 0 if the file is missing or unreadable, which only causes an early pass. */
  async read(): Promise<number> {
    const bytes = Buffer.alloc(BYTES_MAX);
    try {
      const file = await this.#disk.open(this.#path, 'read');
      await file.read(bytes, 0).finally(() => file.close());
    } catch {}
    return Number.parseInt(bytes.toString(), 10) || 0;
  }

  write(passedAtMs: number): Promise<void> {
    return writeFileDurably(this.#disk, this.#path, `${passedAtMs}\n`);
  }
}
