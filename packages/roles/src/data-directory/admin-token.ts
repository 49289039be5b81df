// admin.token in the data directory lets local commands read HTTP routes that require a login (see the setting
// http.open), even while the metadata is unavailable. Only the server's user can read the file.

import { randomBytes } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writePrivateFileDurably } from '@robustmq/wal';

const FILE = 'admin.token';

/** Generates a token, replacing that of the previous process. */
export async function writeAdminToken(dataPath: string): Promise<string> {
  const token = randomBytes(32).toString('base64url');
  const file = join(dataPath, FILE);
  // On a full disk, removing the previous file frees the space for this one.
  for (const stale of [file, `${file}.tmp`]) await rm(stale, { force: true });
  await writePrivateFileDurably(file, (draft) => draft.writeFile(`${token}\n`), `${file}.tmp`);
  return token;
}

/** Returns undefined if the file is missing or unreadable. */
export const readAdminToken = (dataPath: string): Promise<string | undefined> =>
  readFile(join(dataPath, FILE), 'utf8').then(
    (text) => text.trim(),
    () => undefined,
  );
