// The messages that wait for a sink, and which of them may be sent now.
//
//   - Messages of one lane are sent in order, and a lane is in at most one batch in flight.
//   - A deferred message delays only its lane, with exponential backoff.
//   - A suspect is retried alone. If it keeps failing, a later message of its lane is sent first. If that succeeds and
//     the suspect then fails again, the suspect is refused: an outage of the target would have failed both.

import { at } from '@robustmq/stdx/at';
import type { Deferral, Deferrals } from '../contract/sink.js';

export interface Queued {
  readonly lane: string;
  /** Rises in the order of arrival. */
  readonly sequence: number;
  readonly bytes: number;
}

export interface Retry<Item> {
  readonly item: Item;
  readonly deferral: Deferral;
  readonly attempts: number;
  readonly untilMs: number;
  readonly step: 'retry' | 'overtake' | 'last attempt';
}

const BACKOFF_MS = { first: 100, longest: 10_000 } as const;
/** Failed attempts of a suspect before a later message overtakes it: half a minute. */
const OVERTAKE_AFTER = 10;
/** After so many failed batches in a row the target is likely down, and all lanes together retry at this interval. */
const OUTAGE = { batches: 20, intervalMs: 250 } as const;
/** A batch with more bytes has one message. */
const BATCH_BYTES_MAX = 8 * 1024 * 1024;

export class SendQueue<Item extends Queued> {
  bytes = 0;
  readonly #batchMax: number;
  readonly #inFlight = new Set<string>();
  readonly #retries = new Map<string, Retry<Item>>();
  #items: Item[] = [];
  #failedInARow = 0;
  #noRetryBeforeMs = 0;

  constructor(batchMax: number) {
    this.#batchMax = batchMax;
  }

  get length(): number {
    return this.#items.length;
  }

  /** The retry of the lane that has failed most often. */
  get worst(): Retry<Item> | undefined {
    let worst: Retry<Item> | undefined;
    for (const retry of this.#retries.values()) if (retry.attempts > (worst?.attempts ?? 0)) worst = retry;
    return worst;
  }

  /** When the next retry is due; infinite if there is none. */
  get nextRetryMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [lane, { untilMs }] of this.#retries) if (!this.#inFlight.has(lane)) nextMs = Math.min(nextMs, untilMs);
    return Math.max(nextMs, this.#noRetryBeforeMs);
  }

  add(item: Item): void {
    this.#items.push(item);
    this.bytes += item.bytes;
  }

  retryNow(): void {
    for (const [lane, retry] of this.#retries) this.#retries.set(lane, { ...retry, untilMs: 0 });
    this.#noRetryBeforeMs = 0;
  }

  /** The next batch, which is in flight until settle(); empty if nothing may be sent now. */
  take(nowMs: number): readonly Item[] {
    const batch = this.#choose(nowMs);
    if (batch.length === 0) return batch;
    this.#remove(batch);
    for (const { lane, bytes } of batch) {
      this.#inFlight.add(lane);
      this.bytes -= bytes;
    }
    if (this.#failedInARow >= OUTAGE.batches) this.#noRetryBeforeMs = nowMs + OUTAGE.intervalMs;
    return batch;
  }

  /** Whether a deferral of this message in flight means that it is refused. */
  isFinal({ lane }: Item, { isSuspect }: Deferral): boolean {
    return isSuspect === true && this.#retries.get(lane)?.step === 'last attempt';
  }

  /** Ends a batch. Its deferred messages are queued again. */
  settle(batch: readonly Item[], deferrals: Deferrals, nowMs: number): void {
    this.#failedInARow = deferrals.size === batch.length ? this.#failedInARow + 1 : 0;
    if (this.#failedInARow === 0) this.#noRetryBeforeMs = 0;
    const failed = new Set<string>();
    for (const [index, item] of batch.entries()) {
      const { lane } = item;
      const deferral = deferrals.get(index);
      this.#inFlight.delete(lane);
      if (deferral !== undefined) this.add(item);
      if (failed.has(lane)) continue;
      if (deferral === undefined) this.#onSuccess(lane);
      else {
        failed.add(lane);
        this.#onFailure(item, deferral, nowMs);
      }
    }
    if (failed.size > 0) this.#items.sort((a, b) => a.sequence - b.sequence);
  }

  /** The batch is in the order of the queue, and mostly at its head. */
  #remove(batch: readonly Item[]): void {
    const head = this.#items.splice(0, this.#items.indexOf(at(batch, batch.length - 1)) + 1);
    if (head.length === batch.length) return;
    const taken = new Set(batch);
    this.#items = head.filter((item) => !taken.has(item)).concat(this.#items);
  }

  #choose(nowMs: number): Item[] {
    const batch: Item[] = [];
    let bytes = 0;
    for (const item of this.#items) {
      if (this.#inFlight.has(item.lane)) continue;
      const retry = this.#retries.get(item.lane);
      if (retry !== undefined) {
        if (nowMs < Math.max(retry.untilMs, this.#noRetryBeforeMs)) continue;
        const isAlone = retry.deferral.isSuspect === true && retry.attempts > 1;
        if (isAlone && batch.length > 0) continue;
        if (isAlone) return [retry.step === 'overtake' ? this.#overtaking(item, retry) : item];
      }
      bytes += item.bytes;
      if (batch.length > 0 && bytes > BATCH_BYTES_MAX) break;
      if (batch.push(item) === this.#batchMax) break;
    }
    return batch;
  }

  /** Another later message at each attempt, because the next one may be as bad. */
  #overtaking(suspect: Item, { attempts }: Retry<Item>): Item {
    const later = this.#items.filter((item) => item.lane === suspect.lane && item !== suspect);
    return later[(attempts - OVERTAKE_AFTER) % later.length] ?? suspect;
  }

  #onSuccess(lane: string): void {
    const retry = this.#retries.get(lane);
    if (retry?.step === 'overtake') this.#retries.set(lane, { ...retry, step: 'last attempt' });
    else if (retry !== undefined) this.#retries.delete(lane);
  }

  #onFailure(item: Item, deferral: Deferral, nowMs: number): void {
    const { lane } = item;
    const before = this.#retries.get(lane);
    const untilMs = (attempts: number) =>
      nowMs + Math.max(deferral.afterMs ?? 0, Math.min(BACKOFF_MS.first * 2 ** (attempts - 1), BACKOFF_MS.longest));
    if (before?.step === 'overtake') {
      this.#retries.set(lane, { ...before, step: 'retry', untilMs: untilMs(before.attempts) });
      return;
    }
    const attempts = (before?.attempts ?? 0) + 1;
    const isOvertaken =
      deferral.isSuspect === true &&
      attempts >= OVERTAKE_AFTER &&
      this.#items.some((other) => other.lane === lane && other !== item);
    const next = isOvertaken
      ? ({ step: 'overtake', untilMs: nowMs } as const)
      : ({ step: 'retry', untilMs: untilMs(attempts) } as const);
    this.#retries.set(lane, { item, deferral, attempts, ...next });
  }
}
