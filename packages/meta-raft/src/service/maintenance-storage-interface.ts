import type { StateSnapshot } from '../driver/state-machine-interface.js';

export interface StorageSizes {
  /** The total file size of the state database. */
  readonly bytes: number;
  /** The estimated size of live data. */
  readonly bytesInUse: number;
}

/** The storage operations that the Maintenance service needs. */
export interface StorageAccess {
  /** Resolves with a snapshot whose chunks may be read twice. Rejects with NO_SPACE while the disk is full. */
  snapshot(): Promise<StateSnapshot>;
  sizes(): Promise<StorageSizes>;
  /** Reclaims the space of deleted and overwritten records. */
  compact(): Promise<void>;
  /** Checks the free space immediately. */
  checkSpace(): Promise<'enough' | 'short'>;
}
