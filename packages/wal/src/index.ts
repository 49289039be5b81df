export { copyFiles } from './disk/copy-files.js';
export { directoryHolder, isHeldElsewhere } from './disk/directory-lock.js';
export { type Disk, type DiskFile, type DiskLock, UNKNOWN_FREE_BYTES } from './disk/disk.js';
export {
  DiskSpaceReserve,
  /** @deprecated Use `DiskSpaceReserve`. */
  DiskSpaceReserve as Ballast,
} from './disk/disk-space-reserve.js';
export { writeFileDurably, writePrivateFileDurably } from './disk/durable-file.js';
export { breakFileLock, guardWrite } from './disk/lease.js';
export { nodeDisk } from './disk/node-disk.js';
export { nextSpaceLookMs } from './disk/space-check-interval.js';
export { PendingWrites, StallDetector } from './disk/stall-detector.js';
export { isDiskFull, isForNow, WAL_ERRORS, WalError, type WalErrorCode } from './errors.js';
export { FRAME_ALIGNMENT, frameBytes } from './frame.js';
export type { WalOptions } from './options.js';
export type { OnDurable } from './pending-frames.js';
export { isWalMissing, type WalFrame } from './replay.js';
export { type DamagedPlace, FRAME_PAYLOAD_AT, replaceLog, type SalvageStep, salvageLog } from './salvage.js';
export { Wal, type WalDeps, type WriteWatch } from './wal.js';
