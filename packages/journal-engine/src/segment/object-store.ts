// The object store interface for tiered storage. Objects are immutable, and every failure is a StorageError.

export interface StoredObject {
  readonly key: string;
  /** When the object was stored, in Unix milliseconds by the store's clock. */
  readonly modifiedMs: number;
}

/** A byte range of an object. */
export interface ObjectRange {
  readonly from: number;
  readonly bytes: number;
}

/** A page of at most `max` objects, starting after the key `after` or at the first key. */
export interface ObjectPage {
  readonly after?: string;
  readonly max: number;
}

export interface ObjectStore {
  /**
   * Stores an object. Succeeds without overwriting if the object exists, because the journal's keys are unique to an
   * upload. After a rejection the object may exist, so the caller reads it back.
   */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /**
   * Reads an object or a range of it, truncated at the object's end. Returns undefined if the object does not exist.
   */
  read(key: string, range?: ObjectRange): Promise<Buffer | undefined>;
  /** Lists the objects under a prefix in key order. `max` is at most 1,000. */
  list(prefix: string, page: ObjectPage): Promise<readonly StoredObject[]>;
  /** Deletes up to 1,000 objects. Missing objects are ignored. */
  delete(keys: readonly string[]): Promise<void>;
}
