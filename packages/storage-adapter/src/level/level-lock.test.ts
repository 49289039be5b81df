import { spawnSync } from 'node:child_process';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { LevelShardStorage } from './level-shard-storage.js';

const IN_USE = { code: 'DIRECTORY_IN_USE' };
let root: string;
let directory: string;
let storage: LevelShardStorage;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'level-lock-'));
  directory = join(root, 'data');
  storage = await LevelShardStorage.open({ directory });
});

afterEach(async () => {
  await storage.close();
  await rm(root, { recursive: true });
});

it('refuses a second copy of the module', async () => {
  jest.resetModules();
  const { LevelShardStorage: Copy } = await import('./level-shard-storage.js');
  expect(Copy).not.toBe(LevelShardStorage);
  await expect(Copy.open({ directory: `${directory}/` })).rejects.toMatchObject(IN_USE);
});

it('refuses every spelling of the path until it is closed', async () => {
  const link = join(root, 'link');
  await symlink(directory, link, 'junction');
  for (const spelling of [directory, `${directory}/`, `${directory}/../data`, relative('.', directory), link])
    await expect(LevelShardStorage.open({ directory: spelling })).rejects.toMatchObject(IN_USE);
  await storage.close();
  storage = await LevelShardStorage.open({ directory: link });
});

it("keeps LevelDB's own lock after a refusal, which is the only one that earlier releases check", async () => {
  await expect(LevelShardStorage.open({ directory })).rejects.toMatchObject(IN_USE);
  const program = `new (require('level').Level)(process.argv[1]).open().catch((error) => console.log(error.cause.code))`;
  const { stdout } = spawnSync(process.execPath, ['-e', program, directory], { cwd: new URL('.', import.meta.url) });
  expect(String(stdout)).toContain('LEVEL_LOCKED');
});
