// In-memory file systems that can be filled. Requires root.

import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync, statfsSync, statSync, truncateSync, writeFileSync } from 'node:fs';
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

/** Resizes another program's file on the disk. It grows in steps, because a server may write at the same time. */
export function leaveFree(file: string, freeBytes: number): void {
  const excessBytes = (): number => {
    const { bavail, bsize } = statfsSync(file);
    return bavail * bsize - freeBytes;
  };
  appendFileSync(file, '');
  for (let bytes = excessBytes(); bytes > 0; bytes = excessBytes())
    appendFileSync(file, Buffer.alloc(Math.min(bytes, 1 << 20)));
  truncateSync(file, Math.max(0, statSync(file).size + Math.min(0, excessBytes())));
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
