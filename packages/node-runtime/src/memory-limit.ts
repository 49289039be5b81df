import { MiB } from '@robustmq/stdx/byte-size';
import { systemMemoryLimitBytes } from '@robustmq/stdx/process-memory';
import { readEnvironment } from './config/environment.js';

/** Returns the memory that this process may use, as reported by the launcher, or else as detected by Node.js. */
export function memoryLimitBytes(): number {
  const { memoryLimitMiB } = readEnvironment();
  return memoryLimitMiB === undefined ? systemMemoryLimitBytes() : memoryLimitMiB * MiB;
}
