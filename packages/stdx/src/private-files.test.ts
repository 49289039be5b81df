import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { createPrivateFile, makePrivateDirectory } from './private-files.js';

const { platform } = process;
let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'private-files-'));
});
afterEach(() => {
  Object.defineProperty(process, 'platform', { value: platform });
  delete process.env['SystemRoot'];
  rmSync(root, { recursive: true });
});

/** Replaces the two tools of Windows with shell scripts. */
async function imitateWindows(icacls: string): Promise<void> {
  Object.defineProperty(process, 'platform', { value: 'win32' });
  process.env['SystemRoot'] = root;
  await mkdir(join(root, 'System32'));
  for (const [name, script] of Object.entries({ icacls, whoami: `echo '"ann","S-1-5-21-7-1001"'` }))
    writeFileSync(join(root, `System32/${name}.exe`), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

it('creates a file for its owner only, and never reuses one', async () => {
  const path = join(root, 'token');
  await (await createPrivateFile(path)).close();
  expect(statSync(path).mode & 0o777).toBe(0o600);
  await expect(createPrivateFile(path)).rejects.toMatchObject({ code: 'EEXIST' });
});

it('on Windows, replaces the inherited permissions, except those of a directory with content', async () => {
  await imitateWindows(`echo "$@" >>'${root}/calls'`);
  await makePrivateDirectory(join(root, 'data'), 0o700);
  await (await createPrivateFile(join(root, 'data/token'))).close();
  await makePrivateDirectory(join(root, 'data'), 0o700);
  const call = (path: string, rights: string) =>
    `${root}/${path} /inheritance:r /grant:r *S-1-5-21-7-1001:${rights} *S-1-5-18:${rights} *S-1-5-32-544:${rights}\n`;
  expect(readFileSync(join(root, 'calls'), 'utf8')).toBe(call('data', '(OI)(CI)F') + call('data/token', 'F'));
});

it('on Windows, leaves nothing behind that it cannot protect', async () => {
  await imitateWindows('exit 5');
  await expect(makePrivateDirectory(join(root, 'data'), 0o700)).rejects.toThrow('cannot protect');
  await expect(createPrivateFile(join(root, 'token'))).rejects.toThrow('cannot protect');
  expect(readdirSync(root)).toEqual(['System32']);
});
