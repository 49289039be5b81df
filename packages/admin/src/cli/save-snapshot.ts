// `meta snapshot`. The file appears only once it is complete and its checksum is verified.

import { createHash } from 'node:crypto';
import { type FileHandle, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED, unlessInterrupted } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { formatInteger } from '@robustmq/stdx/internal/wording';
import { writePrivateFileDurably } from '@robustmq/wal';
import { getSnapshot } from '../operations/members.js';
import type { CommandContext } from './command-context.js';

/** A snapshot ends with the SHA-256 of the bytes before it. */
const CHECKSUM_BYTES = 32;

export async function saveSnapshot(to: string, { client, confirm, result, stop }: CommandContext): Promise<undefined> {
  const path = resolve(to);
  const existing = await stat(path).catch(() => undefined);
  if (/^(-$|s3:|\w+:\/\/)/.test(to) || existing?.isFile() === false)
    throw new RuntimeError('USAGE', '--to must name a local file, such as metadata.snapshot');
  await confirm(() => existing && `${path} would be replaced.`);
  const failed = (error: unknown): never => {
    if (error instanceof RuntimeError) throw error;
    throw new RuntimeError('BACKUP_FAILED', `cannot save ${path}: ${errorMessage(error)}`, { cause: error });
  };
  const download = async (file: FileHandle): Promise<void> => {
    const hash = createHash('sha256');
    let tail = Buffer.alloc(0);
    for await (const chunk of (await client.call(getSnapshot, {})).content) {
      await file.writeFile(chunk);
      const unhashed = Buffer.concat([tail, chunk]);
      hash.update(unhashed.subarray(0, -CHECKSUM_BYTES));
      tail = unhashed.subarray(-CHECKSUM_BYTES);
    }
    if (!hash.digest().equals(tail)) failed('the download is incomplete or damaged. Try again');
  };
  // The file is private, because it contains password hashes.
  await writePrivateFileDurably(path, (file) => unlessInterrupted(stop, NOTHING_CHANGED, () => download(file))).catch(
    failed,
  );
  const { size: sizeBytes } = await stat(path);
  return result({ file: path, sizeBytes }, `saved ${path} (${formatInteger(sizeBytes)} bytes)`);
}
