// Reads message shards page by page for one consumer, at the consumer's pace.
//
// Readers that fill one send window take turns, so that a backlog delays no other topic:
//
//   - A reader has had its turn when it stops, if its consumer has taken a message.
//   - A reader gives way to one that is reading and whose last turn is older, and continues when that one stops.
//   - It does so only for the second half of the window, so a shard that does not respond stops no other.
//   - If that one stops without a turn, the reader goes on until it stops itself. The other may be waiting for it.

import { assert } from '@robustmq/stdx/assert';
import type { Timer } from '@robustmq/stdx/clock';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { CachedPageReader } from './cached-page-reader.js';
import type { StoredAt } from './message-position.js';
import type { UnreadRange } from './unread-offset-tracker.js';

/** A consumer of the log: a session, a share group, a replay, or the broker on behalf of all of them. */
export interface LogConsumer {
  /** The name to report if retention has deleted unread messages. */
  readonly consumer: string;
  /** The name under which those messages are recorded as discarded. Undefined if it reads for all queues. */
  readonly queue?: string | undefined;
  /** Whether it may take only a few messages at a time, so that the rest of a page is worth keeping. */
  readonly keepsPage?: boolean;
  /** Replaces the default size limit of a page. */
  readonly pageBytes?: number;
  /** Performs one step of the work that must precede reading. Returns undefined when none is left. */
  readonly beforeReading?: () => Promise<void> | undefined;
  /** Returns the next range to read, or undefined if the consumer is caught up or has no capacity. */
  next(): UnreadRange | undefined;
  /**
   * Called when a page arrives. Returns the current end of the range, or undefined if the range is no longer needed.
   */
  endOfRange(range: UnreadRange): number | undefined;
  /**
   * Called when a page arrives. Returns filters such that a message matching none of them need not be offered, or
   * undefined if all must be. Other records are then not decoded.
   */
  filtersFrom?(at: StoredAt): readonly string[] | undefined;
  /** Offers a message with its expiryNow(). On `refused`, reading stops, and resumes here on the next start(). */
  offer(message: OutgoingMessage, at: StoredAt, nowMs: number): 'taken' | 'refused';
  /** Called when everything before this position has been offered. */
  moveTo(at: StoredAt): void;
  /** Called when a page arrives. Returns the readers that may be filling the consumer's send window too. */
  rivals?(): Iterable<ShardReader>;
  /** Whether one more message would use the second half of that window. */
  isHalfFull?(): boolean;
  /** Called when reading has stopped. May call start() again. */
  readonly onIdle?: () => void;
}

const PAGE_RECORDS = 256;
/**
 * Storage reads and verifies a whole batch for any part of it. So pages grow, up to this size, while they have so few
 * messages for the consumer that it decodes no more than from a normal page.
 */
const SPARSE_PAGE_RECORDS_MAX = 4096;
/** Pages per event-loop iteration. A page takes less than a millisecond. */
const PAGES_PER_ITERATION = 8;
const RETRY_MS = 1000;

/** The log reader of one consumer, created when the consumer first lags. */
export class ShardReader {
  readonly #reader: CachedPageReader;
  readonly #consumer: LogConsumer;
  #isReading = false;
  #pageRecords = PAGE_RECORDS;
  #retry: Timer | undefined;
  #lastTurn = 0;
  #hasTaken = false;
  #hasWaitedInVain = false;
  /** The readers that have given way to this one. */
  #waiting: Set<ShardReader> | undefined;

  constructor(reader: CachedPageReader, consumer: LogConsumer) {
    this.#reader = reader;
    this.#consumer = consumer;
  }

  get isReading(): boolean {
    return this.#isReading;
  }

  /** Whether a read is running or a retry is scheduled. */
  get isInFlight(): boolean {
    return this.isReading || this.#retry !== undefined;
  }

  /** Reads until the consumer is caught up or has no capacity. Failures are logged and retried. */
  start(): void {
    if (this.#isReading) return;
    this.cancelRetry();
    this.#isReading = true;
    const turn = this.#lastTurn;
    this.#read().then(
      (end) => {
        this.#startWaiting(turn);
        if (end === 'idle') this.#consumer.onIdle?.();
      },
      (error: unknown) => {
        this.#stop();
        this.#startWaiting(turn);
        this.#reader.onFailed(this.#consumer.consumer, error);
        this.#retry = this.#reader.clock.setTimer(RETRY_MS, () => this.start());
      },
    );
  }

  /** Cancels a scheduled retry. */
  cancelRetry(): void {
    this.#retry?.cancel();
    this.#retry = undefined;
  }

  #stop(): void {
    this.#isReading = false;
    if (this.#hasTaken) this.#lastTurn = ++this.#reader.turns;
    this.#hasTaken = false;
    this.#hasWaitedInVain = false;
  }

  #startWaiting(turnAtStart: number): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    for (const reader of waiting ?? []) {
      reader.#hasWaitedInVain = this.#lastTurn === turnAtStart;
      reader.start();
    }
  }

  #rivalWithTurn(): ShardReader | undefined {
    if (this.#lastTurn === 0 || this.#hasWaitedInVain) return undefined;
    let oldest: ShardReader | undefined;
    for (const rival of this.#consumer.rivals?.() ?? [])
      if (rival.#isReading && rival.#lastTurn < (oldest ?? this).#lastTurn) oldest = rival;
    return oldest;
  }

  async #read(): Promise<'idle' | 'gave way'> {
    for (let steps = 1; ; steps++) {
      // Yield, so that a long scan with few matches does not block the event loop.
      if (steps % PAGES_PER_ITERATION === 0) await new Promise<void>((go) => this.#reader.clock.setImmediate(go));
      const before = this.#consumer.beforeReading?.();
      if (before !== undefined) {
        await before;
        continue;
      }
      const range = this.#consumer.next();
      // Go idle in the same tick as next() or a refusal, so that no start() call is missed.
      if (range === undefined) this.#stop();
      const outcome = range === undefined ? 'idle' : await this.#readPage(range);
      if (outcome !== 'taken') return outcome;
    }
  }

  async #readPage(range: UnreadRange): Promise<'taken' | 'idle' | 'gave way'> {
    const { shard, offset: from, to } = range;
    assert(from < to, 'a range must not be empty');
    const maxRecords = Math.min(this.#pageRecords, to - from);
    const { consumer, pageBytes: maxBytes } = this.#consumer;
    const page = await this.#reader.read(shard, { from, maxRecords, maxBytes, consumer });
    const end = this.#consumer.endOfRange(range);
    if (end === undefined) return 'taken';
    if (page.isDeleted) this.#reader.onSkipped(this.#consumer.queue, { ...range, to: Math.min(page.next, end) });
    if (page.isDeleted && this.#consumer.endOfRange(range) === undefined) return 'taken'; // the drop has moved it
    const rival = this.#rivalWithTurn();
    let offered = 0;
    this.#pageRecords = PAGE_RECORDS;
    for (const { offset, message } of page.records.between(from, end, this.#consumer.filtersFrom?.(range))) {
      offered++;
      const at = { shard, offset };
      const givesWay = rival !== undefined && this.#consumer.isHalfFull?.() === true;
      if (!givesWay && this.#consumer.offer(message, at, expiryNow(this.#reader.clock, message)) === 'taken') continue;
      if (this.#consumer.keepsPage) this.#reader.keep(this.#consumer.consumer, at, page);
      this.#consumer.moveTo(at);
      this.#hasTaken ||= offered > 1;
      this.#stop();
      if (!givesWay) return 'idle';
      rival.#waiting = (rival.#waiting ?? new Set<ShardReader>()).add(this);
      return 'gave way';
    }
    this.#hasTaken ||= offered > 0;
    if (offered < Math.min(PAGE_RECORDS, page.next - from) / 2)
      this.#pageRecords = Math.min(Math.max(PAGE_RECORDS, 2 * maxRecords), SPARSE_PAGE_RECORDS_MAX);
    this.#consumer.moveTo({ shard, offset: Math.min(page.next, end) });
    return 'taken';
  }
}
