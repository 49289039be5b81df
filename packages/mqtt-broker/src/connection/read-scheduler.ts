// Shares the read time of each event-loop iteration fairly among all connections.
//
// Node.js delivers up to 2 MiB per socket and iteration, which can be 250,000 packets. Ten clients that send
// continuously could delay all others by seconds. A connection with more than a few packets must therefore request a
// budget here, and is queued if it gets none.
//
//   - Every connection may read a few packets per iteration, so a light sender never waits for a heavy one. How many
//     depends on the cost of its packets. It does not depend on how long the iteration has run, because other processes
//     can inflate that time.
//   - A connection may keep reading while the queue is empty and the iteration has time left. Queued connections get
//     SLICE_MS each, round-robin.
//   - An iteration has a budget of ITERATION_MS. Queued connections get a minimum share even if that budget is used up.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';

/** A connection may read FREE_PACKETS packets per iteration without requesting a budget, and PACKETS_MAX with one. */
export const FREE_PACKETS = 16;
export const PACKETS_MAX = 8192;
/**
 * A connection is not queued while it has read fewer than SMALL_PACKETS packets and used less than SMALL_MS in this
 * iteration.
 */
const SMALL_PACKETS = 256;
const SMALL_MS = 2;

const ITERATION_MS = 6;
const QUEUE_MS_MIN = 2;
const SLICE_MS = 1;
/** The target interval between clock checks. */
const CHECK_MS = 0.2;
const STRIDE_MAX = 256;
const FIRST_STRIDE = 8;

assert(
  FREE_PACKETS < SMALL_PACKETS && SMALL_PACKETS < PACKETS_MAX,
  'light senders must be served before heavy senders',
);
assert(SLICE_MS < QUEUE_MS_MIN && QUEUE_MS_MIN < ITERATION_MS, 'an iteration must serve several queued connections');

/** The inbound side of a connection. */
export interface ScheduledReader {
  /**
   * The packets that the connection may read in the next iteration without a budget. Lower if its packets are
   * expensive.
   */
  freePackets: number;
  /** Called when the connection is dequeued. It resumes reading and requests a new budget. */
  onScheduled(): void;
}

export class ReadScheduler {
  readonly #clock: Clock;
  /** A connection is queued at most once, so the number of connections bounds the length. */
  readonly #queue = new BoundedQueue<ScheduledReader>(Number.MAX_SAFE_INTEGER);
  #phase: 'quiet' | 'reading' | 'serving' = 'quiet';
  #endsAtMs = 0;
  /**
   * The connection being read, the time at which its read started, and the number of packets granted to it since then.
   */
  #reader: ScheduledReader | undefined;
  #sinceMs = 0;
  #packets = 0;
  /** Incremented for each iteration in which a connection requested a budget. */
  number = 0;
  /** The number of times that a connection was deferred to a later iteration. */
  postponed = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of queued connections. */
  get waiting(): number {
    return this.#queue.length;
  }

  /** Returns how many more packets the connection may read. 0 means that it is queued until onScheduled() is called. */
  requestQuota(reader: ScheduledReader): number {
    const nowMs = this.#clock.now();
    if (this.#phase === 'quiet') this.#begin(nowMs);
    if (this.#reader !== reader) {
      this.#reader = reader;
      this.#sinceMs = nowMs;
      this.#packets = 0;
    }
    const tookMs = nowMs - this.#sinceMs;
    if (!this.#mayContinue(nowMs, tookMs)) {
      this.#postpone(reader, tookMs);
      return 0;
    }
    const stride = this.#stride(tookMs);
    assert(stride > 0, 'the stride must be positive');
    this.#packets += stride;
    assert(this.#packets < PACKETS_MAX + STRIDE_MAX, 'a connection must stay within its quota');
    return stride;
  }

  #mayContinue(nowMs: number, tookMs: number): boolean {
    // A light sender never waits for a heavy one.
    if (this.#packets < SMALL_PACKETS && tookMs < SMALL_MS) return true;
    if (this.#packets >= PACKETS_MAX) return false;
    if (this.#queue.length === 0) return nowMs < this.#endsAtMs;
    return this.#phase === 'serving' && tookMs < SLICE_MS;
  }

  /**
   * Returns how many packets to read before the next clock check: as many as take CHECK_MS at the observed rate. The
   * result is at most four times the number of packets read so far.
   */
  #stride(tookMs: number): number {
    if (this.#packets === 0) return FIRST_STRIDE;
    const atPace = tookMs === 0 ? STRIDE_MAX : Math.ceil((this.#packets * CHECK_MS) / tookMs);
    return Math.min(atPace, 4 * this.#packets, STRIDE_MAX);
  }

  #postpone(reader: ScheduledReader, tookMs: number): void {
    if (this.#packets > 0)
      reader.freePackets = Math.min(FREE_PACKETS, tookMs === 0 ? FREE_PACKETS : Math.ceil(this.#packets / tookMs));
    this.postponed++;
    assert(reader.freePackets > 0, 'a dequeued connection must have a quota');
    this.#reader = undefined;
    this.#queue.push(reader);
  }

  #begin(nowMs: number): void {
    assert(this.#phase === 'quiet', 'iterations must not overlap');
    this.#phase = 'reading';
    this.#endsAtMs = nowMs + ITERATION_MS;
    this.#clock.setImmediate(() => this.#serve());
  }

  /** Runs after the iteration's socket reads. Resumes queued connections in order, each at most once. */
  #serve(): void {
    assert(this.#phase === 'reading', 'the queue must be served after reading');
    this.#phase = 'serving';
    this.number++;
    this.#reader = undefined;
    let nowMs = this.#clock.now();
    // Queued connections get a minimum share even if the budget is used up.
    this.#endsAtMs = Math.max(this.#endsAtMs, nowMs + QUEUE_MS_MIN);
    for (let left = this.#queue.length; left > 0 && nowMs < this.#endsAtMs; left--) {
      this.#queue.shift()?.onScheduled();
      nowMs = this.#clock.now();
    }
    this.#reader = undefined;
    this.#phase = 'quiet';
    if (this.#queue.length > 0) this.#begin(nowMs);
  }
}
