import { join } from 'node:path';
import type { Disk } from '@robustmq/wal';

/**
 * Atomically writes one JSON object in UTF-8 with a trailing newline. After a crash the file has either the old or the
 * new content.
 */
export async function writeJsonFile(disk: Disk, directory: string, name: string, value: object): Promise<void> {
  const final = join(directory, name);
  const file = await disk.open(`${final}.tmp`, 'read-write');
  try {
    await file.truncate(0);
    await file.write([Buffer.from(`${JSON.stringify(value, null, 2)}\n`)], 0);
    await file.datasync();
  } finally {
    await file.close();
  }
  await disk.rename(`${final}.tmp`, final);
  await disk.syncDirectory(directory);
}
