// Backpressure for the embedding application. While one of its messages has filled a queue, its further publishes wait
// here in order, as a client's packets wait in its socket. No call fails for this, and every wait ends:
//
//   | The wait for a queue ends when                | That queue can cause the next wait |
//   | it has room                                   | at once                            |
//   | it has delivered nothing for IDLE_MS_MAX      | after it has moved                 |
//   | the waiting calls exceed WAITING_BYTES_MAX    | after it has been empty            |
//
// In the last case the subscriber is too slow for the application, and further waits would only delay all the others.
//
// A message that is stored reaches its queues later, when it cannot wait any more. So the messages that wait for storage
// are a backlog too, which is small enough for the queues to take.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';

/** Holds 120,000 messages of 170 bytes. */
const WAITING_BYTES_MAX = 128 * MiB;
const IDLE_MS_MAX = 5000;
/** Idle time is counted in checks, because no subscriber can move while the application blocks the event loop. */
const CHECK_MS = 500;
/** The part of the queues' budget that the messages that wait for storage may need. */
const STORING_SHARE = 1 / 8;
const STORING_BYTES_MIN = 4 * MiB;

export interface AwaitedBacklog {
  readonly length: number;
  /** Whether another message like the last could be dropped. False if the backlog is empty. */
  readonly makesCallsWait: boolean;
  /** The backlog calls it after it has passed on a message. While it is set, no new wait begins. */
  onProgress: (() => void) | undefined;
}

type Size = Pick<OutgoingMessage, 'memoryBytes'>;

class StoringMessages implements AwaitedBacklog {
  readonly #bytesMax: number;
  length = 0;
  bytes = 0;
  onProgress: (() => void) | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get makesCallsWait(): boolean {
    return this.bytes > this.#bytesMax;
  }
}

export class ApplicationCalls {
  readonly #clock: Clock;
  /** Bounded by `#waitingBytes`. */
  readonly #waiting = new BoundedQueue<{ readonly bytes: number; readonly start: () => void }>(Number.MAX_SAFE_INTEGER);
  #waitingBytes = 0;
  /** The full backlogs, and for how long each has been idle. */
  readonly #awaited = new Map<AwaitedBacklog, number>();
  readonly #storing: StoringMessages;
  #timer: Timer | undefined;
  #isScheduled = false;
  #isStarting = false;
  #isClosed = false;

  constructor(clock: Clock, queuedBytesMax: number) {
    this.#clock = clock;
    this.#storing = new StoringMessages(Math.max(STORING_BYTES_MIN, queuedBytesMax * STORING_SHARE));
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Whether a new call has nothing to wait for. */
  get isClear(): boolean {
    return this.#awaited.size === 0 && this.isEmpty;
  }

  /** Must be called only where a publish may start. `start` must not throw. */
  defer({ memoryBytes: bytes }: Size, start: () => void): void {
    this.#waiting.push({ bytes, start });
    this.#waitingBytes += bytes;
    if (this.#isStarting) return;
    while (this.#waitingBytes > WAITING_BYTES_MAX) {
      for (const backlog of this.#awaited.keys()) this.#skip(backlog, () => backlog.length === 0);
      this.#startWaiting();
    }
  }

  /** Must be called when one of the application's messages was offered to the backlog. */
  waitIfFull(backlog: AwaitedBacklog): void {
    if (backlog.onProgress !== undefined || this.#isClosed || !backlog.makesCallsWait) return;
    this.#awaited.set(backlog, 0);
    backlog.onProgress = () => {
      this.#awaited.set(backlog, -CHECK_MS); // the next check comes sooner than CHECK_MS
      this.#schedule();
    };
    this.#timer ??= this.#clock.setTimer(CHECK_MS, () => this.#check());
  }

  beginStorageWait({ memoryBytes }: Size): void {
    this.#storing.length++;
    this.#storing.bytes += memoryBytes;
    this.waitIfFull(this.#storing);
  }

  endStorageWait({ memoryBytes }: Size): void {
    this.#storing.length--;
    this.#storing.bytes -= memoryBytes;
    this.#storing.onProgress?.();
  }

  /** Starts the waiting calls. Later ones do not wait. */
  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    for (const backlog of this.#awaited.keys()) this.#skip(backlog, () => true);
    this.#startWaiting();
  }

  /** Ends the wait for the backlog, which can cause another once `hasRecovered` holds after a progress. */
  #skip(backlog: AwaitedBacklog, hasRecovered: () => boolean): void {
    this.#awaited.delete(backlog);
    backlog.onProgress = () => {
      if (hasRecovered()) backlog.onProgress = undefined;
    };
  }

  #check(): void {
    for (const [backlog, idleMs] of this.#awaited)
      if (idleMs + CHECK_MS >= IDLE_MS_MAX) this.#skip(backlog, () => true);
      else this.#awaited.set(backlog, idleMs + CHECK_MS);
    this.#timer = this.#awaited.size > 0 ? this.#clock.setTimer(CHECK_MS, () => this.#check()) : undefined;
    this.#resume();
  }

  /** Calls start in a later event-loop iteration, so that they cannot overtake the messages being dequeued. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.setImmediate(() => {
      this.#isScheduled = false;
      this.#resume();
    });
  }

  #resume(): void {
    for (const backlog of this.#awaited.keys()) {
      if (backlog.makesCallsWait) continue;
      this.#awaited.delete(backlog);
      backlog.onProgress = undefined;
    }
    if (this.#awaited.size === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
    this.#startWaiting();
  }

  /** The calls that these cause belong to the next round, so that a loop of publishes cannot starve the clients. */
  #startWaiting(): void {
    this.#isStarting = true;
    for (let left = this.#waiting.length; left > 0 && this.#awaited.size === 0; left--) {
      const call = this.#waiting.shift();
      this.#waitingBytes -= call?.bytes ?? 0;
      call?.start();
    }
    this.#isStarting = false;
    if (!this.isEmpty && this.#awaited.size === 0) this.#schedule();
  }
}
