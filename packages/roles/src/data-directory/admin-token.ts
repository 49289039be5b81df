// admin.token in the data directory: with it the commands of this machine read routes that need a login (http.open),
// also while the metadata does not answer. Only the user of the server may read the file.

import { randomBytes } from 'node:crypto';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

const FILE = 'admin.token';

/** Makes a new token, in the place of that of the process before. */
export async function writeAdminToken(dataPath: string): Promise<string> {
  const token = randomBytes(32).toString('base64url');
  const file = join(dataPath, FILE);
  await writeFile(`${file}.tmp`, `${token}\n`, { mode: 0o600 });
  await rename(`${file}.tmp`, file);
  return token;
}

/** Undefined where there is none, and for who may not read it. */
export const readAdminToken = (dataPath: string): Promise<string | undefined> =>
  readFile(join(dataPath, FILE), 'utf8').then(
    (text) => text.trim(),
    () => undefined,
  );
