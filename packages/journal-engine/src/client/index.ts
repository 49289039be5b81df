export {
  forgetLostRanges,
  type GiveUpOptions,
  type GiveUpReport,
  giveUpNodes,
  isRecovered,
  lookAtGivingUp,
  lostRanges,
} from '../lost-nodes/declare-nodes-lost.js';
export type { OldDirectories } from '../lost-nodes/offline-journal-reader.js';
export {
  type JournalBackup,
  type JournalRestored,
  type JournalRestoreOptions,
  restoreJournal,
} from '../lost-nodes/restore-journal.js';
export { firstOffsetAt } from '../lost-nodes/restored-offset.js';
export { decodeSegment, decodeShard, JOURNAL_KEYS, type LostRange } from '../model/meta-records.js';
export { countGoingOnAlone, plannedCopies } from '../model/replica-placement.js';
export {
  forgetJournalNode,
  type JournalNodeHoldings,
  leaveJournalNodeOut,
  listJournalNodes,
  mostCopiesOfShards,
  setJournalNodeMode,
} from '../registry/node-admin.js';
export type { DiskDamage, LostRecords } from '../repair/corruption-scan.js';
export { type JournalRepairOptions, lookAtJournal, repairJournal } from '../repair/repair-disk.js';
export type { JournalNode } from './node-connection.js';
export type { RemoteStorageOptions } from './remote-options.js';
export { RemoteShardStorage, type RemoteStorageDeps } from './remote-shard-storage.js';
