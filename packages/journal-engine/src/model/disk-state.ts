// Tracks whether a disk accepts appends, and why not.
//
// Invariants:
//   - `failed` is permanent. No append is acknowledged after a sync error.
//   - A disk that is low on space is `read-only`. It rejects only appends, until space is freed. Those that free
//     space may still use a part of its reserve.
//   - A hung disk also reports `read-only`, so that placement avoids it. But it does not reject appends. Its pending
//     writes have no outcome yet, and other replicas may still acknowledge the appends.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { StorageError } from '@robustmq/storage-adapter';

export type DiskStatus =
  | { readonly kind: 'writable' }
  | { readonly kind: 'read-only'; readonly reason: string }
  | { readonly kind: 'failed'; readonly cause: unknown };

export class DiskState {
  readonly #directory: string;
  readonly #logger: Logger;
  #status: DiskStatus = { kind: 'writable' };
  /** The reason for the hang, or undefined if the disk is not hung. */
  #hanging: string | undefined;
  /** Whether a read-only disk accepts the appends that free space. */
  #hasReserve = false;

  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  get status(): DiskStatus {
    if (this.#status.kind !== 'writable' || this.#hanging === undefined) return this.#status;
    return { kind: 'read-only', reason: this.#hanging };
  }

  get hangs(): boolean {
    return this.#hanging !== undefined;
  }

  get failed(): boolean {
    return this.#status.kind === 'failed';
  }

  /** Returns the error with which appends are currently rejected, if any. */
  refusal(): StorageError | undefined {
    switch (this.#status.kind) {
      case 'writable':
        return undefined;
      case 'read-only':
        return new StorageError('DISK_FULL', `the journal is read-only: ${this.#status.reason}`);
      case 'failed':
        return this.#failure(this.#status.cause);
    }
  }

  /** Like refusal(), for an append that may use the reserve. */
  reserveRefusal(): StorageError | undefined {
    return this.#hasReserve && !this.failed ? undefined : this.refusal();
  }

  /** Marks the disk as failed and returns the error for all later appends. */
  fail(cause: unknown): StorageError {
    const error = this.#failure(this.#status.kind === 'failed' ? this.#status.cause : cause);
    if (this.failed) return error;
    this.#status = { kind: 'failed', cause };
    this.#logger.error({ directory: this.#directory, error: cause }, error.message);
    return error;
  }

  /** Makes the disk read-only. Later calls update the reason without logging it. */
  becomeReadOnly(reason: string, { hasReserve = false } = {}): void {
    this.#hasReserve = hasReserve;
    if (this.failed) return; // failure is permanent
    const isNew = this.#status.kind === 'writable';
    this.#status = { kind: 'read-only', reason };
    if (isNew) this.#logger.warn({ directory: this.#directory }, `journal is read-only: ${reason}`);
  }

  becomeWritable(): void {
    if (this.#status.kind !== 'read-only') return; // failure is permanent
    this.#status = { kind: 'writable' };
    this.#logger.info({ directory: this.#directory }, 'journal is writable again: there is enough free space');
  }

  hang(reason: string): void {
    this.#hanging = reason;
    const effect = 'Other nodes take over its writes if they can; otherwise messages wait for the disk';
    this.#logger.error({ directory: this.#directory }, `the journal disk is hung: ${reason}. ${effect}`);
  }

  /** Called when the hung write has returned, with or without an error. */
  endHang(tookMs: number): void {
    this.#hanging = undefined;
    const seconds = Math.round(tookMs / 1000);
    this.#logger.warn({ directory: this.#directory }, `the journal disk is responding again after ${seconds} s`);
  }

  #failure(cause: unknown): StorageError {
    const what = `the journal in ${this.#directory} failed (${errorMessage(cause)})`;
    return new StorageError('FAILED', `${what}; acknowledged records are safe. Check the disk and restart the node`, {
      cause,
    });
  }
}
