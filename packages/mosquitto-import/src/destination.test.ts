import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { writeRequest } from '@robustmq/roles';
import { readRequest } from '@robustmq/roles/testing';
import { nodeDisk } from '@robustmq/wal';
import { Destination } from './destination.js';
import { Settings } from './settings.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-destination-'));
afterAll(() => rmSync(directory, { recursive: true }));

it('leaves the start blocked if the messages are imported but the settings file cannot be renamed', async () => {
  const [file, dataPath] = [join(directory, 'server.toml'), join(directory, 'data')];
  const settings = new Settings();
  settings.addFile('passwords', Buffer.from('ann:hash\n'));
  const fill = async (): Promise<void> => {
    mkdirSync(dataPath);
    await writeRequest(nodeDisk(), dataPath, 'restoring');
    mkdirSync(file); // a file cannot replace a directory
    expect(existsSync(join(directory, 'imported/passwords'))).toBe(true);
  };
  await expect(new Destination(file, dataPath).write(settings, '', fill)).rejects.toThrow(/cannot be replaced/);
  await expect(readRequest(nodeDisk(), dataPath)).rejects.toMatchObject({ code: 'DATA_PATH_CORRUPT' });
  expect(readdirSync(directory).sort()).toEqual(['data', 'server.toml']);
});
