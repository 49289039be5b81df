import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { MiB } from '@robustmq/stdx/byte-size';
import { readEnvironment } from './config/environment.js';

/** Returns the memory that this process may use: the launcher's figure, or without a launcher, that of Node.js. */
export function memoryLimitBytes(): number {
  const { memoryLimitMiB } = readEnvironment();
  if (memoryLimitMiB !== undefined) return memoryLimitMiB * MiB;
  // On cgroup v1, Node.js reports a container's reservation as if it were a limit.
  const reported = process.constrainedMemory();
  const limit = reported === readCgroupV1('soft_limit_in_bytes') ? readCgroupV1('limit_in_bytes') : reported;
  return Math.min(totalmem(), limit || Number.POSITIVE_INFINITY);
}

function readCgroupV1(name: string): number | undefined {
  try {
    return Number(readFileSync(`/sys/fs/cgroup/memory/memory.${name}`, 'latin1'));
  } catch {
    return undefined;
  }
}
