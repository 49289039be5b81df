import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { KiB, MiB } from './byte-size.js';

/** V8's heap limit includes the young generation, which has this size under the launcher. */
const YOUNG_BYTES = 96 * MiB;

/** Returns the memory of the machine, or the lower limit of this process's container. */
export function systemMemoryLimitBytes(): number {
  // On cgroup v1, Node.js reports a container's reservation as if it were a limit.
  const reported = process.constrainedMemory?.();
  const limit = reported === readCgroupV1('soft_limit_in_bytes') ? readCgroupV1('limit_in_bytes') : reported;
  return Math.min(totalmem(), limit || Number.POSITIVE_INFINITY);
}

/** The limit of V8's old generation. */
export function heapLimitBytes(): number {
  const [, given] = /.*--max.old.space.size=([1-9]\d*)/.exec(process.execArgv.join(' ')) ?? [];
  const { heap_size_limit: total } = getHeapStatistics();
  return given === undefined ? Math.max(total - YOUNG_BYTES, total / 4) : Number(given) * MiB;
}

/**
 * Returns the resident memory of this process without its mapped files, such as program code and LevelDB tables, which
 * the kernel can drop. Only Linux tells them apart. Returns 0 if the system reports nothing.
 */
export function unreclaimableBytes(): number {
  const [, anonymous] = /^RssAnon:\s+(\d+)/m.exec(readText('/proc/self/status') ?? '') ?? [];
  try {
    return anonymous === undefined ? process.memoryUsage.rss() : Number(anonymous) * KiB;
  } catch {
    return 0; // without /proc, or without a free file descriptor
  }
}

const readCgroupV1 = (name: string): number => Number(readText(`/sys/fs/cgroup/memory/memory.${name}`));

function readText(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return undefined;
  }
}
