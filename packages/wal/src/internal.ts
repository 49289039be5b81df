// Helpers for the other packages. It is not a public interface.

export { type BatchOperation, writeLevelBatch } from './disk/level-batch.js';
export { undoInterruptedCreation } from './disk/level-creation.js';
export { diskSpaceOf } from './disk/node-disk.js';
export { forgetCleanClose, recordCleanClose } from './level-files/clean-close.js';
export { copyIntactLevelFiles } from './level-files/intact-copy.js';
export { isLevelLocked, listLiveFiles, type OnVerifying, verifyLevelFiles } from './level-files/verification.js';
