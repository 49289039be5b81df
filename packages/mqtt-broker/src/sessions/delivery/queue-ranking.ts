// Finds the queue that loses a message: the one that has been stalled longest, or else one of the largest. That takes
// constant time, because every copy of a broadcast may ask while memory is short.
//
// Moving queues are grouped into size classes, each 19% larger than the previous one. The queues of one class count as
// equal, so that they do not take messages from each other.

import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';

/** Smaller queues are in no class, which keeps the common case cheap. */
const SMALLEST_BYTES = 16 * KiB;
const CLASSES_PER_DOUBLING = 4;
/** A queue is stalled once it has delivered nothing for this long. That outlasts a handover of a mobile link. */
const STALLED_MS = 30_000;
export const NO_CLASS = -1;

export interface RankedQueue {
  readonly length: number;
  readonly hasLargePayload: boolean;
  /** What the node's budget would count for it if no other queue had its messages. QueueRanking writes the fields below. */
  memoryBytes: number;
  /** The class in which it is listed. The queue may have shrunk since. */
  sizeClass: number;
  /** When it last delivered a message, or ceased to be empty. */
  movedMs: number;
  /** Current after findStalled(). */
  isStalled: boolean;
  dropOldest(): void;
}

/** The queues that can give the memory that is needed. */
export type Losers = 'any' | 'with large payload';

const classOfSize = (bytes: number): number =>
  bytes < SMALLEST_BYTES ? NO_CLASS : Math.floor(CLASSES_PER_DOUBLING * Math.log2(bytes / SMALLEST_BYTES));

/** A queue keeps one message of any size. */
const canLose = ({ length, hasLargePayload }: RankedQueue, losers: Losers): boolean =>
  length > 1 && (losers === 'any' || hasLargePayload);

export class QueueRanking {
  readonly #clock: Clock;
  /** Sparse. */
  readonly #classes: (Set<RankedQueue> | undefined)[] = [];
  /** The queues that are neither empty nor stalled, in the order of `movedMs`. */
  readonly #moving = new Set<RankedQueue>();
  /** In the order in which they stalled. One that has nothing left to lose is listed again when it grows. */
  readonly #stalled: Readonly<Record<Losers, Set<RankedQueue>>> = { any: new Set(), 'with large payload': new Set() };
  /** The sum of their `memoryBytes`. */
  stalledBytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Must be called after a message was added to the queue. */
  onAdded(queue: RankedQueue, bytes: number): void {
    this.#resize(queue, bytes);
    if (queue.isStalled) this.#listStalled(queue);
    else if (queue.length === 1) this.#listMoving(queue, this.#nowMs);
    else this.#classify(queue);
  }

  /** Must be called after a message was removed from the queue. */
  onRemoved(queue: RankedQueue, bytes: number): void {
    this.#resize(queue, -bytes);
    if (queue.length > 0) return;
    this.#endStall(queue);
    this.#moving.delete(queue);
    this.#classify(queue);
  }

  onDelivered(queue: RankedQueue): void {
    if (queue.length === 0) return;
    const nowMs = this.#nowMs;
    if (nowMs === queue.movedMs) return;
    this.#endStall(queue);
    this.#moving.delete(queue);
    this.#listMoving(queue, nowMs);
  }

  /** Marks the queues that have stalled since the last call. */
  findStalled(): void {
    const nowMs = this.#nowMs;
    for (const queue of this.#moving) {
      if (nowMs - queue.movedMs < STALLED_MS) return;
      this.#moving.delete(queue);
      queue.isStalled = true;
      this.stalledBytes += queue.memoryBytes;
      this.#classify(queue);
      this.#listStalled(queue);
    }
  }

  /** Returns the queue that gives way to a message of this size. A moving queue never gives way to a stalled one. */
  loserTo(receiver: RankedQueue | undefined, bytes: number, losers: Losers): RankedQueue | undefined {
    this.findStalled();
    const stalled = this.#stalled[losers];
    for (const queue of stalled) {
      if (canLose(queue, losers)) return queue;
      stalled.delete(queue);
    }
    const largest = receiver?.isStalled ? undefined : this.largestAbove((receiver?.memoryBytes ?? 0) + bytes);
    return largest !== undefined && canLose(largest, losers) ? largest : undefined;
  }

  /** Returns a moving queue of the highest class, if that is above the class of this size. */
  largestAbove(bytes: number): RankedQueue | undefined {
    const classes = this.#classes;
    for (const lowest = classOfSize(bytes) + 1; classes.length > lowest; classes.pop())
      for (const queue of classes.at(-1) ?? []) {
        this.#classify(queue);
        if (queue.sizeClass === classes.length - 1) return queue;
      }
    return undefined;
  }

  /** In whole milliseconds, so that a fast queue is not listed again for each message. */
  get #nowMs(): number {
    return Math.floor(this.#clock.now());
  }

  #resize(queue: RankedQueue, bytes: number): void {
    queue.memoryBytes += bytes;
    if (queue.isStalled) this.stalledBytes += bytes;
  }

  #listMoving(queue: RankedQueue, nowMs: number): void {
    queue.movedMs = nowMs;
    this.#moving.add(queue);
  }

  #listStalled(queue: RankedQueue): void {
    this.#stalled.any.add(queue);
    if (queue.hasLargePayload) this.#stalled['with large payload'].add(queue);
  }

  #endStall(queue: RankedQueue): void {
    if (!queue.isStalled) return;
    queue.isStalled = false;
    this.stalledBytes -= queue.memoryBytes;
    for (const stalled of Object.values(this.#stalled)) stalled.delete(queue);
    this.#classify(queue);
  }

  #classify(queue: RankedQueue): void {
    const sizeClass = queue.isStalled || !canLose(queue, 'any') ? NO_CLASS : classOfSize(queue.memoryBytes);
    if (sizeClass === queue.sizeClass) return;
    if (queue.sizeClass !== NO_CLASS) this.#classes[queue.sizeClass]?.delete(queue);
    queue.sizeClass = sizeClass;
    if (sizeClass === NO_CLASS) return;
    this.#classes[sizeClass] ??= new Set();
    this.#classes[sizeClass].add(queue);
  }
}
