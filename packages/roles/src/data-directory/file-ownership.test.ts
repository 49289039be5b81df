import { chownSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { loadConfig, readEnvironment } from '@robustmq/node-runtime';
import { explainForeignFiles, preserveOwnership } from './file-ownership.js';

const SERVICE = 4711;

(process.getuid?.() === 0 ? describe : describe.skip)("root's files in a service's directory", () => {
  let dataPath = '';
  const config = () => loadConfig({ dataPath, environment: readEnvironment({}) }).config;
  const write = (name: string) => writeFileSync(join(dataPath, name), '');
  const ownerOf = (name: string) => statSync(join(dataPath, name)).uid;

  beforeEach(() => {
    dataPath = mkdtempSync(join(tmpdir(), 'robustmq-owner-'));
    chownSync(dataPath, SERVICE, SERVICE);
  });
  afterEach(() => {
    jest.restoreAllMocks();
    rmSync(dataPath, { recursive: true });
  });

  it('are transferred by a process that exits without disposal', () => {
    write('identity.json');
    using ownership = preserveOwnership(config());
    expect(process.listeners('exit')).toContain(ownership.transfer);
    ownership.transfer();
    expect(ownerOf('identity.json')).toBe(SERVICE);
  });

  it('are not transferred if data_path names a directory of another program', () => {
    write('notes.txt');
    preserveOwnership(config())[Symbol.dispose]();
    expect(ownerOf('notes.txt')).toBe(0);
  });

  it('explain why the service was denied permission', () => {
    mkdirSync(join(dataPath, 'meta'));
    chownSync(join(dataPath, 'meta'), SERVICE, SERVICE);
    jest.spyOn(process as { getuid: () => number }, 'getuid').mockReturnValue(SERVICE);
    const denied = new Error('EACCES: permission denied');
    expect(explainForeignFiles(denied, config())).toBeUndefined();
    write('meta/wal');
    expect(explainForeignFiles(new Error('timed out'), config())).toBeUndefined();
    expect(explainForeignFiles(denied, config())?.message).toMatch(/meta\/wal belongs to another user.*chown -R 4711:/);
  });
});
