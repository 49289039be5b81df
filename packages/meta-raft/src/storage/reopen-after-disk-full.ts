// Wraps a Level database so that it recovers from a full disk. A shortage of file descriptors is treated alike.
//
// After a write fails for lack of space, LevelDB either rejects all writes permanently, or appends after a torn log
// record. In the second case, acknowledged writes are lost at the next open. So this wrapper closes the database after
// the first such error. Once there is space, it reopens the database, which truncates the torn record. The state store
// then verifies that all acknowledged writes are present, and the failed write is retried.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { isOutOfDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { MetaError } from '../errors.js';
import { isShortage } from './disk-full-errors.js';
import type { LevelDatabase } from './level-database.js';

export interface ReopeningDeps {
  /** Reopens the database. Rejects like openLevelDatabase(). */
  readonly open: () => Promise<LevelDatabase>;
  /** Resolves with the free space on the database's disk. */
  readonly freeBytes: () => Promise<number>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Verifies a reopened database. Rejects if acknowledged writes are missing. */
export type Verification = (db: LevelDatabase) => Promise<void>;

/** The interval for checking whether a full disk has space again. */
const SPACE_CHECK_MS = 250;
/**
 * The minimum free space for a reopen attempt. Opening flushes up to 4 MiB and creates a new log, so it may still fail.
 * That is harmless, because it is retried. This minimum only skips hopeless attempts.
 */
const REOPEN_BYTES = 1024 * 1024;

type Space =
  | { readonly kind: 'enough' }
  | { readonly kind: 'waiting'; readonly stop: (why: MetaError) => void }
  | { readonly kind: 'given-up' };

export class ReopeningDatabase {
  readonly #reopening: ReopeningDeps | undefined;
  #db: LevelDatabase;
  #space: Space = { kind: 'enough' };
  #verify: Verification = async () => {};
  #fullListeners: (() => void)[] = [];

  /** Without `reopening`, a full disk is an ordinary failure. */
  constructor(db: LevelDatabase, reopening: ReopeningDeps | undefined) {
    this.#db = db;
    this.#reopening = reopening;
  }

  /** The current database, for reading. It is replaced after a full disk, which closes its iterators and snapshots. */
  get current(): LevelDatabase {
    return this.#db;
  }

  get isFull(): boolean {
    return this.#space.kind === 'waiting';
  }

  /** Sets the check that runs after each reopen, before any write. */
  verifyWith(verify: Verification): void {
    this.#verify = verify;
  }

  /**
   * Writes a batch, waiting as long as the disk is full. Only one write may be in flight. The batch must be idempotent,
   * because a failed attempt may have been applied.
   */
  async write(write: (db: LevelDatabase) => Promise<void>): Promise<void> {
    for (;;) {
      try {
        return await write(this.#db);
      } catch (error) {
        if (!this.#reopening || !isShortage(error) || this.#space.kind === 'given-up') throw error;
        // Verify before writing again, so that no acknowledged write follows a torn record.
        await this.#reopenWhenSpace(this.#reopening, error).catch((failure: unknown) => {
          this.#space = { kind: 'given-up' };
          throw failure;
        });
      }
    }
  }

  /** Settles like `work`, but rejects with NO_SPACE as soon as the disk is full. */
  async unlessFull<T>(work: Promise<T>): Promise<T> {
    work.catch(() => {}); // prevents an unhandled rejection
    if (this.isFull) throw noSpace();
    let notify: (() => void) | undefined;
    const full = new Promise<never>((_, reject) => {
      notify = () => reject(noSpace());
      this.#fullListeners.push(notify);
    });
    try {
      return await Promise.race([work, full]);
    } finally {
      this.#fullListeners = this.#fullListeners.filter((other) => other !== notify);
    }
  }

  /** Fails current and future waits for space with NO_SPACE, so that shutdown does not block. */
  stopWaiting(): void {
    const space = this.#space;
    this.#space = { kind: 'given-up' };
    if (space.kind === 'waiting') space.stop(noSpace());
  }

  close(): Promise<void> {
    return this.#db.close();
  }

  async #reopenWhenSpace(reopening: ReopeningDeps, cause: unknown): Promise<void> {
    const { logger } = reopening;
    const [began, ended] = isOutOfDescriptors(cause)
      ? ['the metadata state cannot open its files', 'the metadata state can open its files again']
      : ['the disk of the metadata state is full', 'the disk of the metadata state has space again'];
    logger.error({ error: errorMessage(cause) }, `${began}; buffering applied changes in memory`);
    const stopped = new Promise<never>((_, reject) => {
      this.#space = { kind: 'waiting', stop: reject };
    });
    stopped.catch(() => {}); // raced below
    for (const notify of this.#fullListeners.splice(0)) notify();
    await this.#db.close().catch((error: unknown) => {
      logger.debug({ error: errorMessage(error) }, 'the database on the full disk did not close cleanly');
    });
    for (;;) {
      await this.#pause(reopening.clock, stopped);
      const opened = await this.#tryToOpen(reopening);
      if (!opened) continue;
      this.#db = opened;
      if (this.#space.kind === 'waiting') this.#space = { kind: 'enough' };
      logger.info({}, `${ended}; writes resumed and nothing was lost`);
      return;
    }
  }

  async #pause(clock: Clock, stopped: Promise<never>): Promise<void> {
    const over = new AbortController();
    try {
      await Promise.race([pause(clock, SPACE_CHECK_MS, over.signal), stopped]);
    } finally {
      over.abort();
    }
  }

  /** Resolves with the database, or with undefined while there is too little space. */
  async #tryToOpen({ open, freeBytes }: ReopeningDeps): Promise<LevelDatabase | undefined> {
    if ((await freeBytes().catch(() => 0)) < REOPEN_BYTES) return undefined;
    let db: LevelDatabase;
    try {
      db = await open();
    } catch (error) {
      if (isShortage(error)) return undefined;
      throw error;
    }
    try {
      await this.#verify(db);
      return db;
    } catch (error) {
      await db.close();
      if (isShortage(error)) return undefined;
      throw error;
    }
  }
}

function noSpace(): MetaError {
  return new MetaError(
    'NO_SPACE',
    'The disk of the metadata state is full, or too many files are open. Writes resume when that ends.',
  );
}
