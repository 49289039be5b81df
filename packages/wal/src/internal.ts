// Helpers for the other packages. It is not a public interface.

export { type BatchOperation, writeLevelBatch } from './disk/level-batch.js';
export { undoInterruptedCreation } from './disk/level-creation.js';
export { diskSpaceOf } from './disk/node-disk.js';
