import { join } from 'node:path';
import { type Disk, writeFileDurably } from '@robustmq/wal';

/**
 * Atomically writes one JSON object in UTF-8 with a trailing newline. After a crash the file has either the old or the
 * new content.
 */
export async function writeJsonFile(disk: Disk, directory: string, name: string, value: object): Promise<void> {
  await writeFileDurably(disk, join(directory, name), `${JSON.stringify(value, null, 2)}\n`);
}
