// The file system abstraction. All persistent data goes through a Disk, so that the simulated disk can lose, tear and
// reject writes exactly as a real one may.
//
// A write is durable only after a later datasync() of the same file has resolved. A creation, rename or removal is
// durable only after syncDirectory() of the parent directory has resolved.

/** The free space of a file system that reports no size. Only a failed write shows that it is full. */
export const UNKNOWN_FREE_BYTES = Number.MAX_SAFE_INTEGER;

export interface DiskFile {
  readonly path: string;
  /**
   * Fills `into` from `position` and returns the number of bytes read, which is smaller only at the end of the file.
   */
  read(into: Uint8Array, position: number): Promise<number>;
  /** Writes all parts consecutively from `position`. Rejects unless everything was written. */
  write(parts: readonly Uint8Array[], position: number): Promise<void>;
  /**
   * Makes earlier writes and the file size durable (fdatasync). Never retry after a rejection, because the state of the
   * earlier writes is then unknown.
   */
  datasync(): Promise<void>;
  /**
   * Writes and syncs in one step, if the platform supports that. Use it only within the file's current size. All
   * earlier writes must already be synced, so that a failure cannot affect them.
   */
  readonly writeThrough?: ((parts: readonly Uint8Array[], position: number) => Promise<void>) | undefined;
  truncate(bytes: number): Promise<void>;
  size(): Promise<number>;
  close(): Promise<void>;
}

/** A directory lock, held until it is released or the process exits for any reason. */
export interface DiskLock {
  release(): Promise<void>;
  /** On a network file system, aborts if another process has taken the lock over. Writes fail from then on. */
  readonly lost?: AbortSignal | undefined;
  /** @internal The previous holder could not be checked. Test a file lock that it would hold before writing. */
  readonly isUnproven?: boolean;
}

export interface Disk {
  /** Opens a file. `read-write` creates it if it is missing. */
  open(path: string, mode: 'read' | 'read-write'): Promise<DiskFile>;
  exists(path: string): Promise<boolean>;
  /** Returns the sorted names in a directory, or an empty list if the directory is missing. */
  list(directory: string): Promise<string[]>;
  /** Durably creates a directory and its parents. */
  makeDirectory(directory: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  syncDirectory(directory: string): Promise<void>;
  /**
   * Returns the bytes available to this process on the file system that holds `path`, or Number.MAX_SAFE_INTEGER if it
   * reports no size.
   */
  freeBytes(path: string): Promise<number>;
  /** Locks the directory for this process. Rejects with DIRECTORY_IN_USE, naming the holder. */
  lock(directory: string): Promise<DiskLock>;
}
