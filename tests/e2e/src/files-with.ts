import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Returns the files under a directory that contain the text. */
export async function filesWith(text: string, directory: string): Promise<string[]> {
  const found: string[] = [];
  for (const name of await readdir(directory, { recursive: true })) {
    // A directory, a socket or a file that was just deleted has no content.
    const content = await readFile(join(directory, name)).catch(() => Buffer.alloc(0));
    if (content.includes(text)) found.push(name);
  }
  return found;
}
