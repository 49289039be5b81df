// Finds one of the largest queues in constant time, because every copy of a broadcast may ask while memory is short.
//
// Queues are grouped into size classes, each 19% larger than the previous one. The queues of one class count as equal,
// so that they do not take messages from each other.

import { KiB } from '@robustmq/stdx/byte-size';

/** Smaller queues are in no class, which keeps the common case cheap. */
const SMALLEST_BYTES = 16 * KiB;
const CLASSES_PER_DOUBLING = 4;
export const NO_CLASS = -1;

export interface SizedQueue {
  /** The memory that it would retain if no other queue had its messages. */
  readonly memoryBytes: number;
  readonly length: number;
  /** Whether it is above the message or byte limit of a single queue. */
  readonly exceedsLimits: boolean;
  readonly hasLargePayload: boolean;
  /** The class in which QueueSizes lists it. The queue may have shrunk since. */
  sizeClass: number;
  dropOldest(): void;
}

const classOfSize = (bytes: number): number =>
  bytes < SMALLEST_BYTES ? NO_CLASS : Math.floor(CLASSES_PER_DOUBLING * Math.log2(bytes / SMALLEST_BYTES));

/** A queue keeps one message of any size. */
const classOf = ({ length, memoryBytes }: SizedQueue): number => (length < 2 ? NO_CLASS : classOfSize(memoryBytes));

export class QueueSizes {
  /** Sparse. */
  readonly #classes: (Set<SizedQueue> | undefined)[] = [];

  /** Must be called when a queue has grown, and when it has become empty. */
  update(queue: SizedQueue): void {
    const sizeClass = classOf(queue);
    if (sizeClass === queue.sizeClass) return;
    if (queue.sizeClass !== NO_CLASS) this.#classes[queue.sizeClass]?.delete(queue);
    queue.sizeClass = sizeClass;
    if (sizeClass === NO_CLASS) return;
    this.#classes[sizeClass] ??= new Set();
    this.#classes[sizeClass].add(queue);
  }

  /** Returns a queue of the highest class, if that is above the class of this size. */
  largestAbove(bytes: number): SizedQueue | undefined {
    const classes = this.#classes;
    for (const lowest = classOfSize(bytes) + 1; classes.length > lowest; classes.pop())
      for (const queue of classes.at(-1) ?? []) {
        this.update(queue);
        if (queue.sizeClass === classes.length - 1) return queue;
      }
    return undefined;
  }
}
