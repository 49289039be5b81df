// The queue of messages for a sink. It decides which messages may be sent next.
//
//   - A lane is a group of messages that must be sent in order. At most one in-flight batch has messages of a given
//     lane.
//   - A deferred message delays only its lane, with exponential backoff.
//   - A message that may itself cause the failure is a suspect, and is retried alone. If it keeps failing, a later
//     message of its lane is sent first. If the later message succeeds and the suspect fails again, the suspect is
//     rejected. An outage of the target would have failed both.

import { at } from '@robustmq/stdx/at';
import type { Deferral, Deferrals } from '../contract/sink-interface.js';

export interface Queued {
  readonly lane: string;
  /** Increases in arrival order. */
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
/** After this many failed attempts (about 30 seconds), a later message overtakes a suspect. */
const OVERTAKE_AFTER = 10;
/** After this many consecutive failed batches the target is probably down, and all lanes share one retry interval. */
const OUTAGE = { batches: 20, intervalMs: 250 } as const;
/** A single larger message is sent in a batch of its own. */
const BATCH_BYTES_MAX = 8 * 1024 * 1024;

export class SendQueue<Item extends Queued> {
  bytes = 0;
  readonly #batchMax: number;
  readonly #inFlight = new Set<string>();
  readonly #retries = new Map<string, Retry<Item>>();
  #items: Item[] = [];
  #consecutiveFailures = 0;
  #noRetryBeforeMs = 0;

  constructor(batchMax: number) {
    this.#batchMax = batchMax;
  }

  get length(): number {
    return this.#items.length;
  }

  get items(): readonly Item[] {
    return this.#items;
  }

  /** The retry state of the lane with the most failed attempts. */
  get worst(): Retry<Item> | undefined {
    let worst: Retry<Item> | undefined;
    for (const retry of this.#retries.values()) if (retry.attempts > (worst?.attempts ?? 0)) worst = retry;
    return worst;
  }

  /** The time of the next retry, or Infinity if there is none. */
  get nextRetryMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [lane, { untilMs }] of this.#retries) if (!this.#inFlight.has(lane)) nextMs = Math.min(nextMs, untilMs);
    return Math.max(nextMs, this.#noRetryBeforeMs);
  }

  add(item: Item): void {
    this.#items.push(item);
    this.bytes += item.bytes;
  }

  /** Returns messages to their places in the queue. */
  restore(items: readonly Item[]): void {
    if (items.length === 0) return;
    for (const item of items) this.add(item);
    this.#items.sort((a, b) => a.sequence - b.sequence);
  }

  /** Removes the matching messages. */
  removeIf(matches: (item: Item) => boolean): void {
    this.#items = this.#items.filter((item) => {
      if (!matches(item)) return true;
      this.bytes -= item.bytes;
      if (this.#retries.get(item.lane)?.item === item) this.#retries.delete(item.lane);
      return false;
    });
  }

  retryNow(): void {
    for (const [lane, retry] of this.#retries) this.#retries.set(lane, { ...retry, untilMs: 0 });
    this.#noRetryBeforeMs = 0;
  }

  /** Returns the next batch, which is in flight until settle(). The batch is empty if nothing may be sent now. */
  take(nowMs: number): readonly Item[] {
    const batch = this.#choose(nowMs);
    if (batch.length === 0) return batch;
    this.#remove(batch);
    for (const { lane, bytes } of batch) {
      this.#inFlight.add(lane);
      this.bytes -= bytes;
    }
    if (this.#consecutiveFailures >= OUTAGE.batches) this.#noRetryBeforeMs = nowMs + OUTAGE.intervalMs;
    return batch;
  }

  /** Whether this in-flight message is on its last attempt, so that another deferral would reject it. */
  isFinal({ lane }: Item, { isSuspect }: Deferral): boolean {
    return isSuspect === true && this.#retries.get(lane)?.step === 'last attempt';
  }

  /** Completes a batch and requeues its deferred messages. */
  settle(batch: readonly Item[], deferrals: Deferrals, nowMs: number): void {
    this.#consecutiveFailures = deferrals.size === batch.length ? this.#consecutiveFailures + 1 : 0;
    if (this.#consecutiveFailures === 0) this.#noRetryBeforeMs = 0;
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

  /** Removes a batch, which is in queue order and usually at the head of the queue. */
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

  /**
   * Picks the later message that is sent ahead of a suspect. Each attempt picks a different one, because the message
   * right after the suspect may be bad too.
   */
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
