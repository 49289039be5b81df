import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Requests a route that needs a login, such as /status, with the admin token from the node's data directory. */
export async function fetchAsAdmin(dataPath: string, url: string): Promise<Response> {
  const token = (await readFile(join(dataPath, 'admin.token'), 'utf8')).trim();
  return await fetch(url, { headers: { authorization: `Bearer ${token}` } });
}
