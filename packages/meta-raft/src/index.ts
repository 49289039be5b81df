export { MetaError, type MetaErrorCode } from './errors.js';
export type { MetaService } from './meta-service-interface.js';
export type { MetaOptions } from './options.js';
export { copyMetadata } from './repair/copy-for-dry-run.js';
export type { RepairPlan } from './repair/quorum-repair-plan.js';
export {
  type RepairedMetadata,
  /** @deprecated Use RepairedMetadata. */
  type RepairedMetadata as MendedMetadata,
  repairMetadata,
  /** @deprecated Use repairMetadata. */
  repairMetadata as mendMetadata,
} from './repair/repair-metadata.js';
export {
  planRepair,
  type RepairDeps,
  type RepairOptions,
  type RepairResult,
  /** @deprecated Use RepairResult. */
  type RepairResult as RepairDone,
  repairQuorum,
} from './repair/repair-quorum.js';
export { type RestoreDeps, type RestoredState, type RestoreOptions, restoreSnapshot } from './restore-snapshot.js';
export { META_OPEN_METHODS, META_SERVICES, type RpcMount } from './rpc-service-list.js';
export { type MetaDeps, startMeta } from './start-meta.js';
export { type SnapshotChange, snapshotChanges } from './storage/snapshot-diff.js';
