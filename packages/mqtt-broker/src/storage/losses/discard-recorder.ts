// Records every discard: counts it by cause, tells the application, and writes it to the list of losses.
//
// No discard waits for its record. Records are batched and written about once per second, so a crash loses the latest.
// The deletion of a session is covered meanwhile by an upper bound (provisional-records.ts).
// While the metadata is unavailable, the batches keep their totals and their largest queues.

import { setMaxListeners } from 'node:events';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog, shortText } from '@robustmq/stdx/rate-limited-log';
import { retry } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { type Deletion, type DeletionStore, ENTRIES_MAX, largest, QUEUES_MAX, sumOf } from './deletion-store.js';
import { DISCARD_CAUSES, type Discard, type DiscardCause, isRoutine } from './discard.js';
import { ProvisionalRecords } from './provisional-records.js';

interface DiscardRecorderDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Pick<DeletionStore, 'append' | 'replace' | 'remove'>;
  /** Distinguishes this broker's records from those of its peers. */
  readonly epoch: number;
  /** The routine discards of a clean session are not written. */
  readonly isCleanSession: (queue: string) => boolean;
  /** Must not throw. */
  readonly onDiscard: ((discard: Discard) => void) | undefined;
}

/** By default, exactly one message is discarded now. */
export type DiscardReport = Pick<Discard, 'queue' | 'cause'> &
  Partial<Omit<Discard, 'isRoutine'>> & {
    /** Whether the queue was persistent. Its client id may have a clean session by now. */
    readonly isPersistent?: boolean;
    /** Whether an operator's change keeps discarding messages. Those share an entry per queue, like those of a limit. */
    readonly isOngoing?: boolean;
    /** Whether an operator has reviewed these very messages, which makes their discard routine. */
    readonly isConfirmed?: boolean;
  };

/** The unwritten discards of one cause. `total` includes the queues that are not named. */
interface Batch {
  /** Whether it is the effect of one change by an operator, which gets a record of its own. */
  readonly isChange: boolean;
  total: Discard;
  queues: Map<string, Discard>;
}

const GATHER_MS = 100;
const WRITE_INTERVAL_MS = 1_000;
const RETRY_MS = 5_000;
/** A batch names this many queues. */
const NAMED_MAX = 1_000;

export class DiscardRecorder {
  /** The messages discarded since startup. */
  readonly counts = Object.fromEntries(Object.keys(DISCARD_CAUSES).map((cause) => [cause, 0])) as Record<
    DiscardCause,
    number
  >;
  readonly #deps: DiscardRecorderDeps;
  readonly #warnings: RateLimitedLog;
  readonly #batches = new Map<string, Batch>();
  /** The key of the latest record of each batch, which the next write extends. */
  readonly #latest = new Map<string, string>();
  readonly #unannounced = new Map<string, Discard>();
  readonly #writes = new SerialQueue();
  readonly #closed = new AbortController();
  readonly #provisional: ProvisionalRecords;
  /** Withdraws the provisional records that the unwritten batches replace. */
  readonly #withdrawals: (() => void)[] = [];
  #nextWrite: Promise<void> | undefined;
  #timer: Timer | undefined;
  #writtenAtMs = Number.NEGATIVE_INFINITY;
  #sequence = 0;

  constructor(deps: DiscardRecorderDeps) {
    this.#deps = deps;
    this.#warnings = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', windowMs: 60_000 });
    setMaxListeners(0, this.#closed.signal); // one for each batch
    this.#provisional = new ProvisionalRecords({ ...deps, closed: this.#closed.signal });
  }

  record(report: DiscardReport): void {
    const { clock, isCleanSession, onDiscard } = this.#deps;
    const { queue, cause, messages = 1, isExact = true, isConfirmed = false, isPersistent = isConfirmed } = report;
    if (messages === 0) return;
    const { details = DISCARD_CAUSES[cause].details, atMs = clock.wallTime() } = report;
    const discard = {
      queue,
      cause,
      details,
      messages,
      isExact,
      isRoutine: isConfirmed || isRoutine(cause, queue),
      atMs,
    };
    this.counts[cause] += messages;
    if (onDiscard !== undefined) this.#announce(discard);
    if (this.#closed.signal.aborted || (discard.isRoutine && !isPersistent && isCleanSession(queue))) return;
    this.#addToBatch(discard, { isChange: DISCARD_CAUSES[cause].kind === 'change' && !report.isOngoing });
    this.#timer ??= clock.setTimer(
      Math.max(GATHER_MS, this.#writtenAtMs + WRITE_INTERVAL_MS - clock.now()),
      () => void this.flush(),
    );
  }

  /** Stores an upper bound of a discard, until `replaced` has resolved and the discards up to then are written. */
  recordProvisionally(
    { queue, cause, details, messages }: Pick<Discard, 'queue' | 'cause' | 'details' | 'messages'>,
    replaced: Promise<void>,
  ): void {
    const withdraw = this.#provisional.add({
      atMs: this.#deps.clock.wallTime(),
      cause: details,
      code: cause,
      isRoutine: isRoutine(cause, queue),
      messages,
      isExact: false,
      queues: [{ name: shortText(queue), messages }],
    });
    void replaced.then(() => {
      if (this.#batches.size > 0) this.#withdrawals.push(withdraw);
      else void this.#writes.settled().then(withdraw);
    });
  }

  /** Resolves when the provisional records so far are stored or removed, or that has failed. */
  provisionalSettled(): Promise<void> {
    return this.#provisional.settled();
  }

  /** Resolves when all discards so far are written. Never rejects. */
  flush(): Promise<void> {
    this.#nextWrite ??= this.#writes.run(() => this.#writeBatches());
    return this.#nextWrite;
  }

  /** Once it is closed, discards are only counted. */
  get isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  close(): void {
    this.#timer?.cancel();
    this.#closed.abort();
    this.#callHook();
  }

  /** The hook runs later, because it may call the broker, which is in the middle of a delivery. */
  #announce(discard: Discard): void {
    if (this.#unannounced.size === 0) this.#deps.clock.setImmediate(() => this.#callHook());
    const key = `${discard.details}\0${discard.queue}`;
    this.#unannounced.set(key, sum(this.#unannounced.get(key), discard));
  }

  #callHook(): void {
    const discards = [...this.#unannounced.values()];
    this.#unannounced.clear();
    for (const discard of discards) this.#deps.onDiscard?.(discard);
  }

  #addToBatch(discard: Discard, { isChange }: Pick<Batch, 'isChange'>): void {
    const key = discard.isRoutine ? `routine ${discard.details}` : discard.details;
    const batch = this.#batches.get(key) ?? {
      isChange,
      total: { ...discard, messages: 0 },
      queues: new Map<string, Discard>(),
    };
    this.#batches.set(key, batch);
    batch.total = sum(batch.total, discard);
    batch.queues.set(discard.queue, sum(batch.queues.get(discard.queue), discard));
    if (batch.queues.size >= 2 * NAMED_MAX)
      batch.queues = new Map(largest(batch.queues.values(), NAMED_MAX).map((one) => [one.queue, one]));
  }

  async #writeBatches(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#nextWrite = undefined;
    const batches = [...this.#batches];
    this.#batches.clear();
    if (batches.length > 0) this.#writtenAtMs = this.#deps.clock.now();
    const withdrawals = this.#withdrawals.splice(0);
    await Promise.all(batches.map(([key, batch]) => this.#write(key, batch)));
    for (const withdraw of withdrawals) withdraw();
  }

  async #write(key: string, batch: Batch): Promise<void> {
    const { store, clock, logger, epoch } = this.#deps;
    const { messages, details, cause } = batch.total;
    const { isChange } = batch;
    const summary = summaryOf(batch);
    const warning = [{ messages, queues: summary.queues }, `messages were deleted: ${details}`] as const;
    if (isChange) logger.warn(...warning);
    else if (!summary.isRoutine) this.#warnings.log(...warning);
    try {
      for (const deletion of isChange ? [summary] : itemize(batch, summary)) {
        const writer = `${epoch}-${this.#sequence++}`;
        const written = await retry(() => store.append(deletion, writer, this.#latest.get(key)), {
          clock,
          delays: RETRY_MS,
          isRetryable: (error) => error instanceof CodedError && lastFailureOf(error).next !== 'never',
          signal: this.#closed.signal,
        });
        if (!isChange) this.#latest.set(key, written);
      }
    } catch (error) {
      this.#warnings.log({ messages, cause, error: errorMessage(error) }, 'a deletion is not in the list of losses');
    }
  }
}

function sum(earlier: Discard | undefined, later: Discard): Discard {
  if (earlier === undefined) return later;
  return { ...earlier, messages: earlier.messages + later.messages, isExact: earlier.isExact && later.isExact };
}

function summaryOf({ total, queues }: Batch): Deletion {
  const { atMs, details: cause, cause: code, messages, isExact } = total;
  const named = largest(queues.values(), QUEUES_MAX).map((one) => ({
    name: shortText(one.queue),
    messages: one.messages,
  }));
  return { atMs, cause, code, isRoutine: total.isRoutine, messages, isExact, queues: named };
}

/** Splits a batch into records with one entry per queue. The last one also counts the unnamed queues. */
function* itemize(batch: Batch, summary: Deletion): Generator<Deletion> {
  const entries = largest(batch.queues.values(), NAMED_MAX).map(({ queue, messages, isExact, atMs }) => ({
    name: shortText(queue),
    messages,
    isExact,
    atMs,
  }));
  const unnamed = summary.messages - sumOf(entries);
  while (entries.length > 0) {
    const queues = entries.splice(0, ENTRIES_MAX);
    yield { ...summary, queues, messages: sumOf(queues) + (entries.length === 0 ? unnamed : 0) };
  }
}
