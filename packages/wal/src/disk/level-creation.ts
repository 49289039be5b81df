// Recovers a LevelDB from a power loss during its creation.

import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * LevelDB 1.20 does not sync its first manifest, and replaces it before the first open returns. A database that still
 * names it has never stored anything, and is created anew once CURRENT is gone. The caller must hold the directory lock.
 */
export async function undoInterruptedCreation(directory: string): Promise<void> {
  const current = join(directory, 'CURRENT');
  if ((await readFile(current, 'latin1').catch(() => '')) !== 'MANIFEST-000001\n') return;
  // LevelDB's repair tool writes the same name.
  for (const name of await readdir(directory))
    if (/\.(log|ldb|sst)$/.test(name) && (await stat(join(directory, name))).size > 0) return;
  await rm(current);
}
