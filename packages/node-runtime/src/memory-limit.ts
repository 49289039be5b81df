import { MiB } from '@robustmq/stdx/byte-size';
import { systemMemoryLimitBytes } from '@robustmq/stdx/process-memory';
import { readEnvironment } from './config/environment.js';

/** Returns the memory that this process may use: the launcher's figure, or without a launcher, that of Node.js. */
export function memoryLimitBytes(): number {
  const { memoryLimitMiB } = readEnvironment();
  return memoryLimitMiB === undefined ? systemMemoryLimitBytes() : memoryLimitMiB * MiB;
}
