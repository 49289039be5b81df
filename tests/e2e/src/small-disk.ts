// Dedicated file systems: in-memory ones that can be filled, and file-backed ones that can be frozen. Requires root.

import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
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

/** Mounts a disk that can be frozen. Its image is stored next to the mount point. */
export function mountFreezable(path: string): void {
  const image = `${path}.image`;
  writeFileSync(image, '');
  truncateSync(image, 512 * 2 ** 20);
  const isMounted = run('mkfs.ext4', '-q', '-F', image) && run('mount', '-o', 'loop', image, path);
  if (!isMounted) throw new Error(`${path} is no disk`);
}

/** Blocks all writes and syncs until the disk is thawed. A blocked process cannot be killed. */
export function freeze(path: string): void {
  if (!run('fsfreeze', '--freeze', path)) throw new Error(`${path} cannot be frozen`);
}

export function thaw(path: string): void {
  run('fsfreeze', '--unfreeze', path);
}
