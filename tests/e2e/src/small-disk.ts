// In-memory file systems that can be filled. Requires root.

import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const run = (command: string, ...args: string[]) => spawnSync(command, args).status === 0;

export function canMount(): boolean {
  const probe = mkdtempSync(join(tmpdir(), 'robustmq-small-'));
  const can = process.getuid?.() === 0 && run('mount', '-t', 'tmpfs', 'tmpfs', probe) && run('umount', probe);
  rmSync(probe, { recursive: true, force: true });
  return can;
}

export function mountSmall(path: string, mebibytes: number): void {
  if (!run('mount', '-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', path)) throw new Error(`${path} is no disk`);
}

export function unmount(path: string): void {
  run('umount', '-l', path);
}

/** Writes until the disk is full. */
export function fill(file: string): void {
  writeFileSync(file, '');
  for (const size of [1 << 20, 1 << 16, 1 << 12, 1]) {
    try {
      for (;;) appendFileSync(file, Buffer.alloc(size));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error; // a file system error
    }
  }
}
