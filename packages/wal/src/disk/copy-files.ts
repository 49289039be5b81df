import { MiB } from '@robustmq/stdx/byte-size';
import type { Disk } from './disk.js';

const CHUNK_BYTES = MiB;
/** Matches lock files, which are not part of the data. */
const NOT_DATA = /^LOCK/;

/** Durably copies the files of a directory, without subdirectories. */
export async function copyFiles(
  disk: Disk,
  { from, to, only }: { readonly from: string; readonly to: string; readonly only?: readonly string[] },
): Promise<void> {
  await disk.makeDirectory(to);
  for (const name of only ?? (await disk.list(from))) {
    if (!NOT_DATA.test(name)) await copyFile(disk, `${from}/${name}`, `${to}/${name}`);
  }
  await disk.syncDirectory(to);
}

async function copyFile(disk: Disk, from: string, to: string): Promise<void> {
  const source = await disk.open(from, 'read');
  try {
    const target = await disk.open(to, 'read-write');
    try {
      const chunk = Buffer.alloc(CHUNK_BYTES);
      for (let at = 0, read = await source.read(chunk, at); read > 0; read = await source.read(chunk, at)) {
        await target.write([chunk.subarray(0, read)], at);
        at += read;
      }
      await target.datasync();
    } finally {
      await target.close();
    }
  } finally {
    await source.close();
  }
}
