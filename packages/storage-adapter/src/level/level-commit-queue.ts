import type { Clock } from '@robustmq/stdx/clock';
import { isOutOfDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import { withUnknownOutcome } from '@robustmq/stdx/internal/unknown-outcome';
import { StorageError } from '../contract/errors.js';
import type { Offset } from '../contract/record.js';
import type { AppendResult } from '../contract/shard-storage.js';
import { type Append, type AppendPlan, planAppends } from './level-append-plan.js';
import { type LevelDatabase, type LevelOperation, REOPEN_EVERY_MS, storageErrorOf } from './level-database.js';
import type { LevelDiskSpace } from './level-disk-space.js';
import { headKey } from './level-keys.js';
import { type LevelShard, moveHead } from './level-shard-state.js';
import { decodeHead } from './level-values.js';

interface Settle<T> {
  resolve(value: T): void;
  reject(error: unknown): void;
}

interface AppendWork extends Append, Settle<AppendResult> {
  readonly kind: 'append';
  readonly bytes: number;
}

interface WriteWork extends Settle<void> {
  readonly kind: 'write';
  readonly operations: readonly LevelOperation[];
  readonly bytes: number;
}

interface ExclusiveWork {
  readonly kind: 'alone';
  /** Settles its own promise; never rejects. */
  readonly run: (refusal: StorageError | undefined) => Promise<void>;
  readonly bytes: 0;
  reject(error: unknown): void;
}

type Work = AppendWork | WriteWork | ExclusiveWork;

/** The size limit for a batch, of which LevelDB holds several copies in memory. */
const GROUP_BYTES_MAX = 8 * 1024 * 1024;
/** Errors that require reopening the database. Other codes are caller errors. */
const DATABASE_ERRORS: ReadonlySet<string> = new Set(['DISK_FULL', 'UNAVAILABLE', 'FAILED']);

export interface CommitQueueOptions {
  /** The limit for accepted but not yet durable bytes. An empty queue accepts an append of any size. */
  readonly pendingBytesMax: number;
}

/**
 * Serializes all writes of the LevelDB driver, with group commit: writes that arrive while a batch is in flight form
 * the next batch and share its fsync. Accepted writes settle in submission order. A write that is not accepted is
 * rejected immediately.
 */
export class LevelCommitQueue {
  readonly #database: LevelDatabase;
  readonly #space: LevelDiskSpace;
  readonly #clock: Clock;
  readonly #shards: () => Iterable<LevelShard>;
  readonly #options: CommitQueueOptions;
  #queue: Work[] = [];
  #pendingBytes = 0;
  #running: Promise<void> | undefined;
  #failure: StorageError | undefined;
  /** Why the heads have not been reloaded since a failed write. */
  #outage: StorageError | undefined;
  #triedMs = 0;

  constructor(parts: {
    database: LevelDatabase;
    space: LevelDiskSpace;
    clock: Clock;
    shards: () => Iterable<LevelShard>;
    options: CommitQueueOptions;
  }) {
    this.#database = parts.database;
    this.#space = parts.space;
    this.#clock = parts.clock;
    this.#shards = parts.shards;
    this.#options = parts.options;
  }

  append(append: Append): Promise<AppendResult> {
    let bytes = 0;
    for (const record of append.records) bytes += record.bytes.length + 64;
    return new Promise((resolve, reject) => this.#push({ kind: 'append', ...append, bytes, resolve, reject }));
  }

  /** Durably writes operations that affect neither heads nor records. */
  write(operations: readonly LevelOperation[]): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#push({ kind: 'write', operations, bytes: operations.length * 128, resolve, reject }),
    );
  }

  /** Runs a function with no concurrent writes. */
  runExclusive<T>(run: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const guarded = async (refusal: StorageError | undefined) => {
        if (refusal) return reject(refusal);
        try {
          resolve(await run());
        } catch (error) {
          const reason = await this.#recover(error);
          reject(DATABASE_ERRORS.has(reason.code) ? withUnknownOutcome(reason) : reason);
        }
      };
      this.#push({ kind: 'alone', run: guarded, bytes: 0, reject });
    });
  }

  /** Resolves when all accepted work is settled. */
  async drain(): Promise<void> {
    while (this.#running) await this.#running;
  }

  #push(work: Work): void {
    const { pendingBytesMax } = this.#options;
    if (this.#failure) {
      work.reject(this.#failure);
    } else if (this.#pendingBytes > 0 && this.#pendingBytes + work.bytes > pendingBytesMax) {
      work.reject(
        new StorageError(
          'OVERLOADED',
          `${this.#pendingBytes} bytes are pending for the disk; the limit is ${pendingBytesMax}`,
        ),
      );
    } else {
      this.#queue.push(work);
      this.#pendingBytes += work.bytes;
      this.#running ??= this.#run();
    }
  }

  async #run(): Promise<void> {
    // Wait one event-loop iteration, so that the group includes all appends of the current one.
    await new Promise<void>((resolve) => this.#clock.setImmediate(resolve));
    for (let next = this.#queue[0]; next; next = this.#queue[0]) {
      const refusal = (await this.#blockingError()) ?? (await this.#space.prepare(this.#pendingBytes));
      if (next.kind === 'alone') {
        this.#queue.shift();
        await next.run(refusal);
      } else {
        const group = this.#takeGroup();
        if (refusal) this.#refuse(group, refusal);
        else await this.#commit(await this.#admit(group));
      }
    }
    this.#running = undefined;
  }

  /** Removes the work at the head of the queue, up to the next exclusive job. */
  #takeGroup(): (AppendWork | WriteWork)[] {
    const group: (AppendWork | WriteWork)[] = [];
    let bytes = 0;
    for (const work of this.#queue) {
      if (work.kind === 'alone' || (group.length > 0 && bytes + work.bytes > GROUP_BYTES_MAX)) break;
      group.push(work);
      bytes += work.bytes;
    }
    this.#queue.splice(0, group.length);
    return group;
  }

  /** Rejects the appends that would use the disk reserve, and returns the rest of the group. */
  async #admit(group: readonly (AppendWork | WriteWork)[]): Promise<readonly (AppendWork | WriteWork)[]> {
    const appends = group.filter((work) => work.kind === 'append');
    const growing = appends.filter(({ freesSpace }) => !freesSpace);
    const freeing = appends.filter(({ freesSpace }) => freesSpace);
    const reserveRefusal = freeing.length > 0 ? await this.#space.reserveRefusalOf(bytesOf(freeing)) : undefined;
    const refusal = reserveRefusal ?? (growing.length > 0 ? await this.#space.refusalOf(bytesOf(growing)) : undefined);
    if (refusal === undefined) return group;
    // No append may overtake a rejected one of its shard.
    const blocked = new Set<LevelShard>();
    const refused = new Set<Work>();
    for (const work of [...group, ...this.#queue]) {
      if (work.kind !== 'append' || (work.freesSpace && !reserveRefusal && !blocked.has(work.shard))) continue;
      blocked.add(work.shard);
      refused.add(work);
    }
    this.#queue = this.#queue.filter((work) => !refused.has(work));
    this.#releaseBytes([...refused]);
    for (const work of refused) work.reject(refusal);
    return group.filter((work) => !refused.has(work));
  }

  async #commit(group: readonly (AppendWork | WriteWork)[]): Promise<void> {
    const appends = group.filter((work) => work.kind === 'append');
    const writes = group.filter((work) => work.kind === 'write');
    let plan: AppendPlan<AppendWork> | undefined;
    try {
      plan = await planAppends(this.#database, appends, this.#clock.wallTime());
      const operations = [...plan.operations, ...writes.flatMap((work) => work.operations)];
      if (operations.length > 0) await this.#database.write(operations, { sync: true });
    } catch (error) {
      const reason = await this.#recover(error);
      if (!plan || this.#outage || !isOnDisk(plan)) {
        // Only a reloaded head that has not moved proves that the batch is not in LevelDB's log.
        const mayBeStored = plan !== undefined && (this.#outage !== undefined || plan.heads.size === 0);
        this.#refuse(group, reason, mayBeStored ? withUnknownOutcome(reason) : reason);
        return;
      }
    }
    this.#releaseBytes(group);
    for (const work of writes) work.resolve();
    this.#settle(plan);
  }

  /**
   * Rejects a group. After a database error, also rejects the queued appends to preserve order (see shard-storage.ts).
   */
  #refuse(group: readonly Work[], reason: StorageError, ofGroup: StorageError = reason): void {
    const failsQueued = DATABASE_ERRORS.has(reason.code) && group.some(isPlainAppend);
    const queued = failsQueued ? this.#queue.filter(isPlainAppend) : [];
    if (queued.length > 0) this.#queue = this.#queue.filter((work) => !isPlainAppend(work));
    this.#releaseBytes([...group, ...queued]);
    for (const work of group) work.reject(ofGroup);
    for (const work of queued) work.reject(reason);
  }

  /** Releases the bytes of settled work. Call it before notifying the callers, which may append again immediately. */
  #releaseBytes(group: readonly Work[]): void {
    for (const { bytes } of group) this.#pendingBytes -= bytes;
  }

  #settle({ heads, outcomes }: AppendPlan<AppendWork>): void {
    for (const [shard, head] of heads) moveHead(shard, head);
    for (const outcome of outcomes) {
      if (outcome.kind === 'accepted') outcome.append.resolve(outcome.result);
      else outcome.append.reject(outcome.error);
    }
    for (const shard of heads.keys()) for (const listener of shard.listeners) listener(endOf(shard));
  }

  /**
   * Reopens the database after a failed write, and reloads the heads before any further write. The heads show whether
   * the batch was applied. Returns the error that the appends get if the batch was not applied.
   */
  async #recover(error: unknown): Promise<StorageError> {
    if (error instanceof StorageError && !DATABASE_ERRORS.has(error.code)) return error;
    const reason = storageErrorOf(error, 'a write failed');
    if (reason.code === 'FAILED') this.#failure = reason;
    this.#outage = reason;
    await this.#readHeads();
    return this.#failure ?? reason;
  }

  async #readHeads(): Promise<void> {
    this.#triedMs = this.#clock.now();
    try {
      await this.#database.reopen();
      const shards = [...this.#shards()];
      const heads = await this.#database.getMany(shards.map(({ number }) => headKey(number)));
      shards.forEach((shard, i) => {
        const stored = heads[i];
        if (!stored) return;
        const head = decodeHead(stored);
        if (head.end < shard.head.end) throw new StorageError('FAILED', 'LevelDB lost records when it was reopened');
        shard.head = head;
      });
      this.#outage = undefined;
    } catch (cause) {
      const reason = storageErrorOf(cause, 'the database cannot be opened again');
      // Only a shortage can pass without a restart.
      if (reason.code === 'DISK_FULL' || isOutOfDescriptors(reason)) this.#outage = reason;
      else this.#failure = asFailure(reason);
    }
  }

  /** Returns the error that blocks writes, if any. Writing without the reloaded heads could assign offsets twice. */
  async #blockingError(): Promise<StorageError | undefined> {
    if (this.#failure) return this.#failure;
    if (this.#outage && this.#clock.now() - this.#triedMs >= REOPEN_EVERY_MS) await this.#readHeads();
    return this.#failure ?? this.#outage;
  }
}

function bytesOf(group: readonly Work[]): number {
  return group.reduce((sum, { bytes }) => sum + bytes, 0);
}

function isPlainAppend(work: Work): boolean {
  return work.kind === 'append' && work.producer === undefined && work.ifEnd === undefined;
}

/** Returns whether the reloaded heads show that a plan's batch was written. */
function isOnDisk({ heads }: AppendPlan<AppendWork>): boolean {
  if (heads.size === 0) return false;
  for (const [shard, head] of heads) if (shard.head.end < head.end) return false;
  return true;
}

function asFailure(reason: StorageError): StorageError {
  return new StorageError('FAILED', `${reason.message}. Nothing more is accepted; restart the process`, {
    cause: reason,
  });
}

function endOf(shard: LevelShard) {
  return shard.head.end as Offset; // a valid offset
}
