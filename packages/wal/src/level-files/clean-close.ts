// The file CLOSED tells a damaged end of a log from a torn one. LevelDB and earlier releases ignore it.
//
// Its first line is JSON, with the name of the manifest and the size of each log. The second is the CRC-32C of the
// first, in decimal. Every open starts a new manifest, so the file is void once any release has opened the database.

import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@robustmq/stdx/internal/crc32c';
import { withFile } from './file-scans.js';

const NAME = 'CLOSED';

type LogSizes = Readonly<Record<string, number>>;

/** Call it after LevelDB has closed, and only if no write has failed since it opened. */
export async function recordCleanClose(directory: string): Promise<void> {
  const logs: Record<string, number> = {};
  for (const name of await readdir(directory)) {
    if (!/^\d+\.log$/.test(name)) continue;
    logs[name] = await withFile(join(directory, name), 'r+', async (file) => {
      await file.datasync(); // LevelDB does not sync when it closes
      return (await file.stat()).size;
    });
  }
  const manifest = (await readFile(join(directory, 'CURRENT'), 'latin1')).trim();
  const line = JSON.stringify({ manifest, logs });
  await writeFile(join(directory, NAME), `${line}\n${crc32c(Buffer.from(line))}\n`);
}

export async function forgetCleanClose(directory: string): Promise<void> {
  await rm(join(directory, NAME), { force: true });
}

/** Returns the size of each log, or undefined if the database was not closed cleanly with this manifest. */
export async function logSizesAtClose(
  directory: string,
  names: readonly string[],
  manifest: string,
): Promise<LogSizes | undefined> {
  if (!names.includes(NAME)) return undefined;
  const [line = '', checksum] = (await readFile(join(directory, NAME), 'utf8')).split('\n');
  if (checksum !== String(crc32c(Buffer.from(line)))) return undefined; // a power cut or a full disk interrupted it
  const closed: { readonly manifest: string; readonly logs: LogSizes } = JSON.parse(line);
  return closed.manifest === manifest ? closed.logs : undefined;
}
