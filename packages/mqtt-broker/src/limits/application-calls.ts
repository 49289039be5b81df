// Backpressure for the embedding application. While one of its messages has filled a queue, its further publishes wait
// here in order, as a client's packets wait in its socket. No call fails for this, and every wait ends:
//
//   | The wait for a queue ends when                | That queue can cause the next wait |
//   | it has room, or has given back what they took | at once                            |
//   | it has delivered nothing for IDLE_MS_MAX      | after it has moved                 |
//   | it has moved, but not shrunk, for IDLE_MS_MAX | after it has been empty            |
//   | the waiting calls exceed WAITING_BYTES_MAX    | after it has been empty            |
//
// In the last two cases the subscriber is too slow for its publishers, and further waits would only delay all the others.
//
// A message that is stored reaches its queues later, when it cannot wait any more. So the messages that wait for storage
// are a backlog too, which is small enough for a queue or a QoS 0 burst to take.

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
const STORING_SHARE = 1 / 32;
const STORING_BYTES_MIN = 4 * MiB;

export interface AwaitedBacklog {
  readonly bytes: number;
  /** Whether another message like the last could be dropped. False if the backlog is empty. */
  readonly makesCallsWait: boolean;
  /** The backlog calls it after it has passed on a message. While it is set, no new wait begins. */
  onProgress: (() => void) | undefined;
}

interface Wait {
  /** The size of the backlog before the message that began the wait. */
  readonly bytesBefore: number;
  /** Its smallest size since the application's last message. */
  bytesMin: number;
  /** The time since `bytesMin` fell, and whether the backlog has passed on a message in that time. */
  idleMs: number;
  hasMoved: boolean;
}

type Size = Pick<OutgoingMessage, 'memoryBytes'>;

class StoringMessages implements AwaitedBacklog {
  readonly #bytesMax: number;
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
  readonly #awaited = new Map<AwaitedBacklog, Wait>();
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
      for (const backlog of this.#awaited.keys()) this.#skip(backlog, () => backlog.bytes === 0);
      this.#startWaiting();
    }
  }

  /**
   * Must be called when one of the application's messages was offered to the backlog. Below `bytesBefore`, the wait ends
   * even without room, because the rest is from other publishers.
   */
  waitIfFull(backlog: AwaitedBacklog, bytesBefore = 0): void {
    if (backlog.onProgress !== undefined) {
      const begun = this.#awaited.get(backlog);
      if (begun !== undefined) begun.bytesMin = backlog.bytes;
      return;
    }
    if (this.#isClosed || !backlog.makesCallsWait) return;
    const wait: Wait = { bytesBefore, bytesMin: backlog.bytes, idleMs: 0, hasMoved: false };
    this.#awaited.set(backlog, wait);
    backlog.onProgress = () => {
      wait.hasMoved = backlog.bytes >= wait.bytesMin;
      if (!wait.hasMoved) {
        wait.bytesMin = backlog.bytes;
        wait.idleMs = -CHECK_MS; // the next check comes sooner than CHECK_MS
      }
      this.#schedule();
    };
    this.#timer ??= this.#clock.setTimer(CHECK_MS, () => this.#check());
  }

  beginStorageWait({ memoryBytes }: Size): void {
    this.#storing.bytes += memoryBytes;
    this.waitIfFull(this.#storing);
  }

  endStorageWait({ memoryBytes }: Size): void {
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
    for (const [backlog, wait] of this.#awaited) {
      wait.idleMs += CHECK_MS;
      if (wait.idleMs >= IDLE_MS_MAX) this.#skip(backlog, () => !wait.hasMoved || backlog.bytes === 0);
    }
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
    for (const [backlog, { bytesMin, bytesBefore }] of this.#awaited) {
      if (bytesMin >= bytesBefore && backlog.makesCallsWait) continue;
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
