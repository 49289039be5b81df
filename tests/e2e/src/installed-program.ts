import { cp, mkdir, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { repositoryRoot } from './server-process.js';

/**
 * Copies the built program to its own directory and adds the client of an external storage, as the guide describes.
 * Resolves with the launcher. `launcher` selects another build.
 */
export async function installWith(
  client: '@aws-sdk/client-s3' | 'ioredis' | 'pg',
  directory: string,
  app: 'robust-server' | 'broker-only' = 'robust-server',
  launcher: string = join(repositoryRoot, 'apps', app, 'dist/bin', app),
): Promise<string> {
  const folder = join(directory, app);
  await cp(join(launcher, '../..'), folder, { recursive: true });
  const link = join(folder, 'node_modules', client);
  await mkdir(dirname(link), { recursive: true });
  await symlink(join(repositoryRoot, 'packages/storage-adapter/node_modules', client), link);
  return join(folder, 'bin', app);
}
