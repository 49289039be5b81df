// Batches concurrent writes of many sessions into one metadata transaction. That costs at most a quarter as much as
// separate transactions. This matters when a fleet reconnects and writes one small record per client.
//
// A replicated transaction costs about the same for one write as for ten. In a cluster, the next transaction therefore
// waits briefly for as many writes as were pending when the last one ended. A client that is alone never waits.
//
// If any condition fails, the batch has no effect and each write is retried individually. A batch with an unknown
// outcome is not retried here. If the batch was applied, the conditions of a retry would fail, as if a peer had changed
// the records. Each caller rereads its record instead.

import type { Compare, Operation, Transaction, TransactionResult } from '@robustmq/meta-raft/client';
import { DEFAULT_REQUEST_LIMITS } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { closedBecause } from '../../network/transport/connection-closed-error.js';
import { MqttError } from '../../protocol/errors.js';

/** One below the metadata service's limit, to leave room for the condition that checks the broker's epoch. */
export const OPERATIONS_MAX = 127;
/** A third of the metadata service's request limit. A larger write is sent alone. */
export const OPERATION_BYTES_MAX = 512 * 1024;
assert(OPERATIONS_MAX < DEFAULT_REQUEST_LIMITS.operationsMax, 'a transaction must have space for the broker fence');
assert(
  3 * OPERATION_BYTES_MAX <= DEFAULT_REQUEST_LIMITS.requestBytesMax,
  'a request must have space for keys and conditions',
);
/** Limit on in-flight transactions. Further writes are batched meanwhile. */
const IN_FLIGHT_MAX = 1;
/**
 * The wait for further writes lasts as long as the previous transaction took, but at most `msMax`. There is none after
 * a transaction that was faster than a timer or very slow, or if `writes` are queued.
 */
const LINGER = { msMin: 1, msMax: 10, slowMs: 50, writes: 32 };

export interface SessionWrite {
  /**
   * Two writes of one client id never share a transaction. Both conditions would be checked before either write is
   * applied, so a conflict between the writes would go unnoticed.
   */
  readonly clientId: string;
  readonly when: Compare;
  readonly then: readonly Operation[];
  /**
   * Returns whether the write is still needed. Called only before sending, because a sent write may have been applied.
   * Default: always needed.
   */
  readonly isWanted?: (() => boolean) | undefined;
}

interface Waiting extends SessionWrite {
  readonly sinceMs: number;
  readonly bytes: number;
  readonly resolve: (result: Outcome) => void;
  readonly reject: (error: unknown) => void;
}

type Outcome = Pick<TransactionResult, 'succeeded' | 'revision'>;

/** Sends the session record writes of one broker. */
export class MetaWriteBatcher {
  readonly #clock: Clock;
  readonly #lingers: boolean;
  readonly #transact: (transaction: Transaction) => Promise<TransactionResult>;
  /** Returns whether an error means that the metadata service is unavailable, so that queued writes should fail too. */
  readonly #isUnavailable: (error: unknown) => boolean;
  /** Bounded by the number of sessions, because each session has at most one pending write. */
  readonly #waiting = new BoundedQueue<Waiting>(Number.MAX_SAFE_INTEGER);
  #inFlight = 0;
  /** When the oldest write of the in-flight transaction was submitted. */
  #inFlightSinceMs = 0;
  #isGathering = false;
  /** Set while the next transaction waits for this many writes. */
  #linger: { readonly writes: number; readonly timer: Timer } | undefined;

  constructor(
    { clock, lingers = false }: { readonly clock: Clock; readonly lingers?: boolean },
    transact: (transaction: Transaction) => Promise<TransactionResult>,
    isUnavailable: (error: unknown) => boolean,
  ) {
    this.#clock = clock;
    this.#lingers = lingers;
    this.#transact = transact;
    this.#isUnavailable = isUnavailable;
  }

  /** How long the oldest write of the in-flight transaction has waited, or 0 if there is none. */
  get waitedMs(): number {
    return this.#inFlight === 0 ? 0 : this.#clock.now() - this.#inFlightSinceMs;
  }

  write(write: SessionWrite): Promise<Outcome> {
    assert(write.then.length <= OPERATIONS_MAX, 'a session write must fit in a transaction');
    assert(write.then.length > 0, 'a write must not be empty');
    return new Promise((resolve, reject) => {
      this.#waiting.push({ sinceMs: this.#clock.now(), bytes: bytesOf(write.then), resolve, reject, ...write });
      if (this.#isGathering || this.#inFlight >= IN_FLIGHT_MAX) return;
      this.#isGathering = true;
      queueMicrotask(() => {
        this.#isGathering = false;
        this.#send();
      });
    });
  }

  #send(): void {
    if (this.#waiting.length < (this.#linger?.writes ?? 0)) return;
    this.#linger?.timer.cancel();
    this.#linger = undefined;
    while (this.#inFlight < IN_FLIGHT_MAX) {
      const group = this.#takeBatch();
      if (group.length === 0) return;
      this.#inFlight++;
      this.#inFlightSinceMs = at(group, 0).sinceMs;
      const sentMs = this.#clock.now();
      void this.#run(group).finally(() => {
        this.#inFlight--;
        assert(this.#inFlight >= 0, 'a transaction must end only once');
        this.#startLinger(group.length + this.#waiting.length, this.#clock.now() - sentMs);
        this.#send();
      });
    }
  }

  #startLinger(pending: number, tookMs: number): void {
    if (!this.#lingers || pending < 2 || tookMs < LINGER.msMin || tookMs > LINGER.slowMs) return;
    const timer = this.#clock.setTimer(Math.min(tookMs, LINGER.msMax), () => {
      this.#linger = undefined;
      this.#send();
    });
    this.#linger = { writes: Math.min(pending, LINGER.writes), timer };
  }

  /** Dequeues the next batch, which is empty if no queued write is still needed. */
  #takeBatch(): Waiting[] {
    const group: Waiting[] = [];
    const clientIds = new Set<string>();
    let operations = 0;
    let bytes = 0;
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (next.isWanted?.() === false) {
        this.#waiting.shift();
        next.reject(unsent());
        continue;
      }
      operations += next.then.length;
      bytes += next.bytes;
      const fits = operations <= OPERATIONS_MAX && bytes <= OPERATION_BYTES_MAX && !clientIds.has(next.clientId);
      if (group.length > 0 && !fits) break;
      this.#waiting.shift();
      clientIds.add(next.clientId);
      group.push(next);
    }
    assert(group.length === clientIds.size, 'a transaction must have only one write per session');
    return group;
  }

  /** Never rejects. */
  async #run(group: readonly Waiting[]): Promise<void> {
    try {
      const result = await this.#transact({
        when: group.map(({ when }) => when),
        then: group.flatMap(({ then }) => then),
      });
      if (result.succeeded || group.length === 1) for (const { resolve } of group) resolve(result);
      else await this.#runEach(group);
    } catch (error) {
      if (this.#isUnavailable(error)) this.#refuseWaiting(error);
      if (isOutcomeUnknown(error) || this.#isUnavailable(error) || group.length === 1)
        for (const { reject } of group) reject(error);
      else await this.#runEach(group);
    }
  }

  async #runEach(group: readonly Waiting[]): Promise<void> {
    assert(group.length > 1, 'only a batch of several writes can be split');
    await Promise.all(group.map((one) => this.#run([one])));
  }

  /** Rejects all queued writes after one has timed out on an unavailable service. */
  #refuseWaiting(error: unknown): void {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) next.reject(error);
  }
}

const unsent = () => closedBecause('the client disconnected before its session was written');

/** Returns whether the error means that the write was dropped because it was no longer needed. */
export function isUnsent(error: unknown): boolean {
  return error instanceof MqttError && error.code === 'CONNECTION_CLOSED';
}

export function bytesOf(operations: readonly Operation[]): number {
  let bytes = 0;
  for (const operation of operations) if ('put' in operation) bytes += operation.put.value.length;
  return bytes;
}

/** Returns whether the failed write may have been applied, or may still be. */
export function isOutcomeUnknown(error: unknown): boolean {
  return !(error instanceof CodedError) || error.next === 'unknown';
}
