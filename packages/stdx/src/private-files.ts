// Files and directories that other users cannot read. Windows ignores modes, so there they get an access control list
// with the current user, the administrators and the system.

import { constants } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rm, rmdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { errorMessage } from './coded-error.js';

/** libuv's UV_FS_O_EXLOCK: on Windows, nobody else can open the file until it is closed. */
export const WINDOWS_EXCLUSIVE = 0x1000_0000;

/** Security identifiers, because account names are translated. */
const SIDS = { system: 'S-1-5-18', administrators: 'S-1-5-32-544', owner: 'S-1-3-4' };
const TOOL_MS_MAX = 60_000;
let currentUser: string | undefined;

/** Creates a file for writing, and rejects with EEXIST if it exists. Close it before renaming or removing it. */
export async function createPrivateFile(path: string): Promise<FileHandle> {
  if (process.platform !== 'win32') return await open(path, 'wx', 0o600);
  // Exclusive, because a reader that opened the file before the restriction would keep its access.
  const file = await open(path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | WINDOWS_EXCLUSIVE);
  try {
    await restrict(path, 'F');
    return file;
  } catch (error) {
    await file.close();
    await rm(path);
    throw error;
  }
}

/** Durably creates a directory and its parents. A directory that already has content keeps its permissions. */
export async function makePrivateDirectory(path: string, mode: number): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode });
  const isNew = first !== undefined;
  if (process.platform !== 'win32') return isNew ? await syncParents(resolve(path), resolve(first)) : undefined;
  if ((await readdir(path)).length > 0) return;
  await restrict(path, '(OI)(CI)F').catch(async (error: unknown) => {
    if (!isNew) return; // another account has prepared it, and chosen its permissions
    await rmdir(path);
    throw error;
  });
}

async function syncParents(last: string, first: string): Promise<void> {
  for (let created = last; created.startsWith(first); created = dirname(created)) {
    const parent = await open(dirname(created), 'r').catch(() => undefined); // it may be writable but not readable
    await parent?.sync().finally(() => parent.close());
  }
}

async function restrict(path: string, rights: string): Promise<void> {
  try {
    currentUser ??=
      /S-1-[\d-]+(?="\s*$)/.exec(await runTool('whoami', '/user', '/fo', 'csv', '/nh'))?.[0] ?? SIDS.owner;
    const grants = [...new Set([currentUser, SIDS.system, SIDS.administrators])].map((sid) => `*${sid}:${rights}`);
    await runTool('icacls', resolve(path), '/inheritance:r', '/grant:r', ...grants);
  } catch (cause) {
    const message = `cannot protect ${path} from other users: ${errorMessage(cause).trim()}. Use a local NTFS volume`;
    throw Object.assign(new Error(message, { cause }), { code: 'EACCES' });
  }
}

/** Uses the full path, because Windows would first look for the program in the current directory. */
async function runTool(name: string, ...args: string[]): Promise<string> {
  const { execFile } = await import('node:child_process');
  const { SystemRoot: windows = 'C:\\Windows' } = process.env;
  const program = join(windows, 'System32', `${name}.exe`);
  return (await promisify(execFile)(program, args, { timeout: TOOL_MS_MAX, windowsHide: true })).stdout;
}
