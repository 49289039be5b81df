import { assert } from '@robustmq/stdx/assert';
import type {
  AppendOptions,
  AppendRecord,
  AppendResult,
  Offset,
  Producer,
  StorageError,
} from '@robustmq/storage-adapter';
import { freesSpace } from '@robustmq/storage-adapter/internal';
import { framedBytes, hintBytes, type RangeHint } from '../transport/append-frame.js';

/** Maximum group size. The journal stores a group atomically, and the client buffers it until it is acknowledged. */
const GROUP_BYTES_MAX = 1024 * 1024;
const GROUP_RECORDS_MAX = 65_536;
/** Further feed hints are dropped, so their listeners get all records. */
const HINT_BYTES_MAX = 256 * 1024;

interface WaitingAppend {
  readonly records: readonly AppendRecord[];
  resolve(result: AppendResult): void;
  reject(error: unknown): void;
}

/** Appends to one shard that are sent together and stored atomically. */
export class ShardAppendBatch {
  readonly shard: string;
  readonly createdMs: number;
  readonly appends: WaitingAppend[] = [];
  /**
   * False for a single append with a caller-supplied producer or an `ifEnd` condition, which does not use the queue's
   * sequence.
   */
  readonly isGathered: boolean;
  readonly ifEnd: number | undefined;
  producer: Producer | undefined;
  hints: RangeHint[] | undefined;
  #hintBytes = 0;
  /** How long the writer may hold the group: the shortest delay of its appends. */
  delayMs = 0;
  /** `reclaim` if all its appends free space. */
  priority: AppendOptions['priority'] = 'reclaim';
  recordCount = 0;
  recordBytes = 0;
  /** Whether the group may have reached a journal node. */
  isWritten = false;
  /** Whether an attempt before the current one may have been stored. */
  isInDoubt = false;
  /**
   * Set if the journal rejected this group because an earlier group is missing. The error is held here while the
   * outcome of the earlier group is unknown.
   */
  gap: StorageError | undefined;
  /** The send attempt number. Responses to earlier attempts are ignored. */
  attempt = 0;

  constructor(shard: string, createdMs: number, { producer, ifEnd }: AppendOptions = {}) {
    this.shard = shard;
    this.createdMs = createdMs;
    this.producer = producer;
    this.ifEnd = ifEnd;
    this.isGathered = !producer && ifEnd === undefined;
  }

  /**
   * Returns whether the records fit. A group that has a sequence cannot grow, because the sequence of the next group
   * continues from it. A group that may have been stored cannot grow either.
   */
  takes(recordCount: number, recordBytes: number): boolean {
    if (!this.isGathered || this.producer !== undefined || this.isWritten) return false;
    return this.recordCount + recordCount <= GROUP_RECORDS_MAX && this.recordBytes + recordBytes <= GROUP_BYTES_MAX;
  }

  add(append: WaitingAppend, recordBytes: number, { feedHints = [], delayMs = 0, priority }: AppendOptions = {}): void {
    const isFree = this.isGathered ? this.producer === undefined : this.appends.length === 0;
    assert(isFree, 'a group does not grow after it has a sequence');
    this.delayMs = this.appends.length === 0 ? delayMs : Math.min(this.delayMs, delayMs);
    if (!freesSpace({ priority, records: append.records })) this.priority = undefined;
    this.appends.push(append);
    const from = this.recordCount;
    this.recordCount += append.records.length;
    for (const { listener, version, needed } of feedHints) {
      this.#hintBytes += hintBytes(needed);
      if (this.#hintBytes > HINT_BYTES_MAX) break;
      this.hints ??= [];
      this.hints.push({ listener, version, from, to: this.recordCount, needed });
    }
    this.recordBytes += recordBytes;
  }

  /** The encoded size in a frame. Valid once the producer is set. */
  get framedBytes(): number {
    return framedBytes(this);
  }

  resolve(firstOffset: number): void {
    let next = firstOffset;
    for (const { records, resolve } of this.appends) {
      const end = next + records.length;
      // the offsets of a batch are consecutive
      resolve({ firstOffset: next as Offset, lastOffset: (end - 1) as Offset });
      next = end;
    }
    assert(next === firstOffset + this.recordCount, 'each record of a group has its offset');
  }

  reject(error: unknown): void {
    for (const { reject } of this.appends) reject(error);
  }
}
