// Damages one file in a data directory, as a faulty disk or an operator might.

import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Prng } from '@robustmq/stdx/prng';

export const DAMAGES = ['eight flipped bytes', 'a zeroed block', 'a file cut short', 'a missing file'] as const;
export type Damage = (typeof DAMAGES)[number];

const BLOCK_BYTES = 4096;

/** Files without data: lock sockets and reserved space. */
const EMPTY = /(^|\/)(LOCK[^/]*|ballast)$/;

export function filesWithData(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)))
    .filter((file) => !EMPTY.test(file))
    .sort();
}

/** Damages a file chosen by `prng`, and returns the location. */
export function damageOneFile(directory: string, damage: Damage, prng: Prng): string {
  const name = prng.pick(filesWithData(directory));
  const path = join(directory, name);
  if (damage === 'a missing file') {
    rmSync(path);
    return name;
  }
  const bytes = readFileSync(path);
  const written = bytes.findLastIndex((byte) => byte !== 0) + 1;
  if (damage === 'a file cut short') {
    const at = prng.between(0, Math.max(0, written - 1));
    truncateSync(path, at);
    return `${name}, cut to ${at} bytes of ${bytes.length}`;
  }
  const isBlock = damage === 'a zeroed block';
  const drawn = prng.between(0, Math.max(0, written - 8));
  const at = isBlock ? drawn - (drawn % BLOCK_BYTES) : drawn;
  const end = at + (isBlock ? BLOCK_BYTES : 8);
  for (let i = at; i < Math.min(end, bytes.length); i++)
    bytes[i] = isBlock ? 0 : (bytes[i] ?? 0) ^ prng.between(1, 255);
  writeFileSync(path, bytes);
  return `${name}, from byte ${at}`;
}
