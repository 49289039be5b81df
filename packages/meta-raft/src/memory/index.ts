export type { Digest } from '../state/record-change-sink.js';
export { createMemoryMeta, type MemoryMeta, type MemoryMetaOptions } from './memory-meta.js';
