// The queue of messages for a sink. It decides which messages may be sent next.
//
//   - A lane is a group of messages that must be sent in order. At most one in-flight batch has messages of a given
//     lane.
//   - A deferred message delays only its lane, with exponential backoff.
//   - A message that may itself cause the failure is a suspect, and is retried alone. If it keeps failing, a later
//     message of its lane is sent first. If the later message succeeds and the suspect fails again, the suspect is
//     rejected. An outage of the target would have failed both.
//   - Overload counts against no message. congestion-window.ts limits how much is sent, and request-pacer.ts how often.
//   - Messages that have timed out take turns, so that they neither compete with each other nor fill the window.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { ChurnMap } from '@robustmq/stdx/churn-map';
import { SMALL_TRANSFER_BYTES } from '@robustmq/stdx/internal/transfer-time';
import type { Deferral, Deferrals } from '../contract/sink-interface.js';
import { CongestionWindow, type Flight, type Size } from './congestion-window.js';
import { RequestPacer } from './request-pacer.js';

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
  /** The failed attempts that overload does not explain. */
  readonly failures: number;
  readonly untilMs: number;
  readonly step: 'retry' | 'overtake' | 'last attempt';
}

const BACKOFF_MS = { first: 100, longest: 10_000 } as const;
/** After this many failed attempts (about 30 seconds), a later message overtakes a suspect. */
const OVERTAKE_AFTER = 10;
/**
 * After this many consecutive failed batches the target is probably down, and all lanes share one retry interval. Once
 * this many lanes have failed too, so do the first attempts of the others, unless the messages may be at fault.
 */
const OUTAGE = { batches: 20, lanes: 1024, intervalMs: 250 } as const;
/** A single larger message is sent in a batch of its own. */
const BATCH_BYTES_MAX = 8 * 1024 * 1024;
/** An estimate of what is sent besides the payload, such as the id, the topic and the time. */
const MESSAGE_OVERHEAD_BYTES = 256;
/** A smaller message reaches the limit on messages before that on bytes. */
const SLOT_BYTES = 1024;
/** The queue is stalled after this many deferrals of one message, or consecutive signs of overload. */
const STALLED_AFTER = 3;
/** After this many pauses without a success, or after two that take this long, the limit may count messages. */
const SHRINK_AFTER = { pauses: 8, ms: 60_000 } as const;
/**
 * Trying the same batch size again would cost those pauses again, so the smaller size lasts for a multiple of their
 * length. Short ones prove nothing: they also occur under a limit on requests, until the pacer has found its rate.
 * A maintenance looks the same once, so the cap needs a second series, with no batch of that size accepted in between.
 */
const CAP = { pausedMsMin: 5000, times: 10, msMax: 600_000 } as const;
/** Messages differ in size, so a batch of this share of another one's bytes counts as equally large. */
const SAME_SIZE_SHARE = 0.9;

type Stall<Item> = Pick<Retry<Item>, 'item' | 'deferral' | 'untilMs'>;

/** The bytes that another request of each size may have. */
type Room = Readonly<Record<Size, number>>;

const isLarge = ({ bytes }: Queued): boolean => bytes > SMALL_TRANSFER_BYTES;
const roomFor = (item: Queued, room: Room): number => (isLarge(item) ? room.large : room.small);

const takesTurns = ({ deferral }: Retry<unknown>): boolean =>
  deferral.cause === 'timeout' && deferral.isBuffered !== true;

export class SendQueue<Item extends Queued> {
  bytes = 0;
  readonly #batchMax: number;
  readonly #inFlight = new Set<string>();
  /** The number of queued messages in each lane. */
  readonly #counts = new ChurnMap<string, number>();
  readonly #retries = new Map<string, Retry<Item>>();
  readonly #window = new CongestionWindow();
  readonly #flights = new Map<readonly Item[], Flight>();
  /** Batches whose failure is explained by overload or a slow link. */
  readonly #excused = new WeakSet<readonly Item[]>();
  readonly #buffered = new WeakSet<Item>();
  #pacer = new RequestPacer();
  /** The in-flight batch of the message whose turn it is. */
  #turn: readonly Item[] | undefined;
  /** The latest timeout or throttled request, and how many there have been since the last success. */
  #overload: (Stall<Item> & { count: number }) | undefined;
  /** The throttled batches since one of at least half their size has passed, and the size of the latest. */
  #refused = { count: 0, bytes: 0 };
  /** The size of the batch that the last series of pauses refused, until one as large has passed. */
  #suspectBytes: number | undefined;
  /** The largest batch under a limit that seems to count messages. */
  #cap = { bytes: 0, untilMs: Number.NEGATIVE_INFINITY };
  #items: Item[] = [];
  #consecutiveFailures = 0;
  #noRetryBeforeMs = 0;
  #wasSuspect = false;

  constructor(batchMax: number) {
    this.#batchMax = batchMax;
  }

  get length(): number {
    return this.#items.length;
  }

  get items(): readonly Item[] {
    return this.#items;
  }

  /** The lane whose messages take the most room. */
  get largestLane(): string | undefined {
    const sizes = new Map<string, number>();
    for (const { lane, bytes } of this.#items) sizes.set(lane, (sizes.get(lane) ?? 0) + Math.max(bytes, SLOT_BYTES));
    let largest: readonly [string, number] | undefined;
    for (const entry of sizes) if (entry[1] > (largest?.[1] ?? 0)) largest = entry;
    return largest?.[0];
  }

  /** The retry state of the lane with the most failed attempts. */
  get worst(): Retry<Item> | undefined {
    let worst: Retry<Item> | undefined;
    for (const retry of this.#retries.values()) if (retry.attempts > (worst?.attempts ?? 0)) worst = retry;
    return worst;
  }

  /** The failure to report, if there is a lasting one or the target has requested a pause. */
  stall(nowMs: number): Stall<Item> | undefined {
    const overload = this.#retries.size > 0 || this.isPaused(nowMs) ? this.#overload : undefined;
    if (overload && (overload.count >= STALLED_AFTER || nowMs < overload.untilMs)) return overload;
    const { worst } = this;
    return worst && worst.attempts >= STALLED_AFTER ? worst : undefined;
  }

  isPaused(nowMs: number): boolean {
    return nowMs < this.#pacer.nextAtMs;
  }

  #isOutagePause(nowMs: number): boolean {
    return nowMs < this.#noRetryBeforeMs && this.#retries.size >= OUTAGE.lanes && !this.#wasSuspect;
  }

  /** When to call take() again after an empty batch; Infinity if only a response or a new message can help. */
  nextTakeMs(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    if (this.#items.length === 0) return nextMs;
    if (this.isPaused(nowMs)) return this.#pacer.nextAtMs;
    if (this.#isOutagePause(nowMs)) return this.#noRetryBeforeMs;
    const { overdueAtMs } = this.#window;
    const room = this.#room(nowMs);
    if (room.large === 0 && overdueAtMs > nowMs) nextMs = overdueAtMs;
    for (const retry of this.#retries.values()) nextMs = Math.min(nextMs, this.#dueMs(retry, room));
    return nextMs;
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#counts.set(item.lane, (this.#counts.get(item.lane) ?? 0) + 1);
    this.bytes += item.bytes;
  }

  /** Returns messages to their places in the queue. */
  restore(items: readonly Item[]): void {
    if (items.length === 0) return;
    for (const item of items) this.add(item);
    this.#items.sort((a, b) => a.sequence - b.sequence);
  }

  /** Removes the matching messages. A lane's backoff passes to its next message, because the target still fails. */
  removeIf(matches: (item: Item) => boolean): void {
    const headless = new Map<string, Retry<Item>>();
    this.#items = this.#items.filter((item) => {
      const { lane } = item;
      const isRemoved = matches(item);
      const retry = (isRemoved ? this.#retries : headless).get(lane);
      if (isRemoved) this.#uncount(item);
      if (isRemoved && retry?.item === item && this.#retries.delete(lane)) headless.set(lane, retry);
      if (!isRemoved && retry !== undefined && headless.delete(lane))
        this.#retries.set(lane, { ...retry, item, failures: 0, step: 'retry' });
      return !isRemoved;
    });
  }

  #uncount({ lane, bytes }: Item): void {
    const count = (this.#counts.get(lane) ?? 0) - 1;
    if (count === 0) this.#counts.delete(lane);
    else this.#counts.set(lane, count);
    this.bytes -= bytes;
  }

  retryNow(): void {
    for (const [lane, retry] of this.#retries) this.#retries.set(lane, { ...retry, untilMs: 0 });
    this.#noRetryBeforeMs = 0;
    this.#pacer = new RequestPacer();
    this.#overload = undefined;
  }

  /** Returns the next batch, which is in flight until settle(). The batch is empty if nothing may be sent now. */
  take(nowMs: number): readonly Item[] {
    const batch = this.#choose(nowMs);
    if (batch.length === 0) return batch;
    this.#remove(batch);
    const size = batch.reduce((sum, item) => sum + this.#sizeOf(item), 0);
    this.#flights.set(batch, this.#window.start(batch.length, size, batch.some(isLarge) ? 'large' : 'small', nowMs));
    this.#pacer.onStart(nowMs);
    for (const item of batch) {
      this.#inFlight.add(item.lane);
      this.#uncount(item);
    }
    if (this.#consecutiveFailures >= OUTAGE.batches) this.#noRetryBeforeMs = nowMs + OUTAGE.intervalMs;
    return batch;
  }

  /** Adapts the window and the pace to the sink's result. Must precede isFinal() and settle(). */
  onResult(batch: readonly Item[], deferrals: Deferrals, nowMs: number): void {
    const flight = this.#flights.get(batch);
    assert(flight !== undefined, 'a batch has one result');
    const [index = 0, deferral] =
      [...deferrals].find(([, { cause }]) => cause === 'timeout' || cause === 'throttled') ?? [];
    if (deferral !== undefined) {
      const { cause, afterMs = 0 } = deferral;
      if (cause === 'timeout') this.#onTimeout(batch, flight, nowMs);
      else this.#onThrottled(batch, flight, deferral, nowMs);
      if (deferral.isCutShort) this.#excused.add(batch);
      const { count = 0, untilMs = nowMs } = this.#overload ?? {};
      this.#overload = {
        item: at(batch, index),
        deferral,
        count: count + 1,
        untilMs: Math.max(untilMs, nowMs + afterMs),
      };
    } else if (deferrals.size < batch.length) {
      this.#window.onSuccess(flight, nowMs);
      this.#pacer.onSuccess(flight.startedMs);
      if (this.#overload) this.#overload.count = 0;
      if (2 * flight.bytes >= this.#refused.bytes) this.#refused.count = 0;
      if (flight.bytes >= SAME_SIZE_SHARE * (this.#suspectBytes ?? 0)) this.#suspectBytes = undefined;
    }
    this.#window.end(flight);
    this.#flights.delete(batch);
  }

  #onTimeout(batch: readonly Item[], flight: Flight, nowMs: number): void {
    // Load is not the cause if a suspect times out again, as the only one, while later requests succeed.
    if (batch === this.#turn && flight.isOvertaken && !flight.isStale) return;
    // The window has shrunk for the first timeout of this message. Under a new overload, other messages time out too.
    if (batch !== this.#turn) this.#window.onTimeout(flight, nowMs);
    if (flight.hasCompeted || batch.length > 1) this.#excused.add(batch);
  }

  #onThrottled(batch: readonly Item[], flight: Flight, { afterMs = 0, isBisecting }: Deferral, nowMs: number): void {
    const retry = this.#retries.get(at(batch, 0).lane);
    const isRepeated = retry?.deferral.cause === 'throttled';
    this.#pacer.onThrottled(flight.startedMs, afterMs, isRepeated, nowMs);
    this.#excused.add(batch);
    if (batch.length === 1) return;
    // A limit on requests needs large batches. So a batch shrinks only if it might never pass: the sink needs more
    // requests to bisect it than the limit allows, or the limit counts messages.
    // The refusals of its lane count too, unless a similar batch has passed: those of other lanes may be much smaller.
    this.#refused = { count: this.#refused.count + 1, bytes: flight.bytes };
    const ofLane = isRepeated ? Math.min(retry.attempts + 1, this.#refused.count) : 0;
    const { pauses } = this.#pacer;
    const { count, ms } = ofLane > pauses.count ? { count: ofLane, ms: BACKOFF_MS.first * 2 ** ofLane } : pauses;
    const mayCountMessages = count >= SHRINK_AFTER.pauses || (count > 1 && ms >= SHRINK_AFTER.ms);
    if (count === SHRINK_AFTER.pauses && ms >= CAP.pausedMsMin) {
      if (this.#suspectBytes !== undefined)
        this.#cap = { bytes: flight.bytes / 2, untilMs: nowMs + Math.min(CAP.times * ms, CAP.msMax) };
      this.#suspectBytes = flight.bytes;
    }
    if (isBisecting || mayCountMessages || nowMs < this.#cap.untilMs) this.#window.shrinkTo(flight.bytes / 2);
  }

  /** Whether a message of an in-flight batch was on its last attempt, so that this deferral rejects it. */
  isFinal(batch: readonly Item[], index: number, { isSuspect }: Deferral): boolean {
    if (isSuspect !== true || this.#excused.has(batch)) return false;
    return this.#retries.get(at(batch, index).lane)?.step === 'last attempt';
  }

  /** Completes a batch and requeues its deferred messages. */
  settle(batch: readonly Item[], deferrals: Deferrals, nowMs: number): void {
    this.#consecutiveFailures = deferrals.size === batch.length ? this.#consecutiveFailures + 1 : 0;
    if (this.#consecutiveFailures === 0) this.#noRetryBeforeMs = 0;
    if (batch === this.#turn) this.#turn = undefined;
    const failed = new Set<string>();
    for (const [index, item] of batch.entries()) {
      const { lane } = item;
      const deferral = deferrals.get(index);
      this.#inFlight.delete(lane);
      if (deferral !== undefined) this.add(item);
      if (deferral?.isBuffered) this.#buffered.add(item);
      if (failed.has(lane)) continue;
      if (deferral === undefined) this.#onSuccess(item);
      else {
        failed.add(lane);
        this.#wasSuspect = deferral.isSuspect === true;
        this.#onFailure(item, deferral, { nowMs, isExcused: this.#excused.has(batch) });
      }
    }
    if (failed.size > 0) this.#items.sort((a, b) => a.sequence - b.sequence);
  }

  /** Removes a batch, which is in queue order and usually at the head of the queue. */
  #remove(batch: readonly Item[]): void {
    const items = this.#items;
    let kept = items.indexOf(at(batch, 0));
    for (let index = kept, taken = 0; taken < batch.length; index++)
      if (items[index] === batch[taken]) taken++;
      else items[kept++] = at(items, index);
    items.splice(kept, batch.length);
  }

  /** The window cannot limit a message that the sink has buffered, and learns nothing from its success. */
  #sizeOf(item: Item): number {
    return this.#buffered.has(item) ? 0 : item.bytes + MESSAGE_OVERHEAD_BYTES;
  }

  #room(nowMs: number): Room {
    const isCapped = nowMs < this.#cap.untilMs;
    const room = (size: Size) =>
      Math.min(this.#window.room(size, nowMs), isCapped ? this.#cap.bytes : Number.POSITIVE_INFINITY);
    return { small: room('small'), large: room('large') };
  }

  #dueMs(retry: Retry<Item>, room: Room): number {
    if (roomFor(retry.item, room) === 0) return Number.POSITIVE_INFINITY;
    const isBlocked = this.#inFlight.has(retry.item.lane) || (this.#turn !== undefined && takesTurns(retry));
    return isBlocked ? Number.POSITIVE_INFINITY : Math.max(retry.untilMs, this.#noRetryBeforeMs);
  }

  #choose(nowMs: number): readonly Item[] {
    const room = this.#room(nowMs);
    if (this.isPaused(nowMs) || this.#isOutagePause(nowMs) || room.small === 0) return [];
    // After a failure, the other lanes go first. Otherwise slow retries could occupy a small window for ever.
    // But a retry gets the request after the first pause, which may be the only one that a rate limit allows.
    const isFirstPause = this.#overload?.count === 1 && this.#overload.deferral.cause === 'throttled';
    const others = this.#consecutiveFailures > (isFirstPause ? 1 : 0) ? this.#fill(room, () => false) : [];
    if (others.length > 0) return others;
    return (
      this.#startTurn(room, nowMs) ??
      this.#fill(room, (retry) => !takesTurns(retry) && nowMs >= this.#dueMs(retry, room))
    );
  }

  /** Returns the batch of the timed-out message that has been due for longest, if any. */
  #startTurn(room: Room, nowMs: number): readonly Item[] | undefined {
    let next: Retry<Item> | undefined;
    for (const retry of this.#retries.values())
      if (takesTurns(retry) && nowMs >= this.#dueMs(retry, room) && (!next || retry.untilMs < next.untilMs))
        next = retry;
    const item = next && this.#items.find(({ lane }) => lane === next.item.lane);
    if (next === undefined || item === undefined) return undefined;
    this.#turn = this.#alone(item, next);
    return this.#turn;
  }

  #fill(room: Room, mayRetry: (retry: Retry<Item>) => boolean): Item[] {
    const batch: Item[] = [];
    let bytes = 0;
    let used = 0;
    const waiting = new Set(this.#inFlight);
    for (const [lane, retry] of this.#retries) if (!mayRetry(retry)) waiting.add(lane);
    // The search ends with the last message that may be sent, so that a lane's backlog is not read for nothing.
    let left = this.#items.length;
    for (const lane of waiting) left -= this.#counts.get(lane) ?? 0;
    for (const item of this.#items) {
      if (left <= 0) break;
      if (waiting.has(item.lane)) continue;
      left--;
      const retry = this.#retries.get(item.lane);
      if (retry !== undefined) {
        const isAlone = retry.deferral.isSuspect === true && retry.attempts > 1;
        if (isAlone && batch.length > 0) continue;
        if (isAlone) return this.#alone(item, retry);
      } else if (roomFor(item, room) === 0) {
        waiting.add(item.lane);
        continue;
      }
      const size = this.#sizeOf(item);
      // Waiting for the window would block the lane for ever, because it grows only after a success.
      const isNeeded = retry?.deferral.cause === 'inconclusive' && batch.length < 2 ** retry.attempts;
      if (used > 0 && used + size > roomFor(item, room) && !isNeeded) break;
      used += size;
      bytes += item.bytes;
      if (batch.length > 0 && bytes > BATCH_BYTES_MAX) break;
      if (batch.push(item) === this.#batchMax) break;
    }
    return batch;
  }

  #alone(suspect: Item, retry: Retry<Item>): Item[] {
    return [retry.step === 'overtake' ? this.#overtaking(suspect, retry) : suspect];
  }

  /**
   * Picks the later message that is sent ahead of a suspect. Each attempt picks a different one, because the message
   * right after the suspect may be bad too.
   */
  #overtaking(suspect: Item, { failures }: Retry<Item>): Item {
    const later = this.#items.filter((item) => item.lane === suspect.lane && item !== suspect);
    return later[(failures - OVERTAKE_AFTER) % later.length] ?? suspect;
  }

  #onSuccess(item: Item): void {
    const { lane } = item;
    const retry = this.#retries.get(lane);
    if (retry?.step === 'overtake' && retry.item !== item) this.#retries.set(lane, { ...retry, step: 'last attempt' });
    else if (retry !== undefined) this.#retries.delete(lane);
  }

  #onFailure(item: Item, deferral: Deferral, { nowMs, isExcused }: { nowMs: number; isExcused: boolean }): void {
    const { lane } = item;
    const before = this.#retries.get(lane);
    const untilMs = (attempts: number) =>
      nowMs + Math.max(deferral.afterMs ?? 0, Math.min(BACKOFF_MS.first * 2 ** (attempts - 1), BACKOFF_MS.longest));
    const attempts = (before?.attempts ?? 0) + 1;
    // The target has not looked at a throttled message, so the examination of a suspect stays at its step.
    if (before?.deferral.isSuspect && deferral.cause === 'throttled') {
      this.#retries.set(lane, { ...before, attempts, untilMs: untilMs(attempts) });
      return;
    }
    if (before?.step === 'overtake') {
      this.#retries.set(lane, { ...before, step: 'retry', untilMs: untilMs(before.attempts) });
      return;
    }
    const failures = (before?.failures ?? 0) + (isExcused ? 0 : 1);
    const isOvertaken =
      deferral.isSuspect === true &&
      !isExcused &&
      failures >= OVERTAKE_AFTER &&
      this.#items.some((other) => other.lane === lane && other !== item);
    const next = isOvertaken
      ? ({ step: 'overtake', untilMs: nowMs } as const)
      : ({ step: 'retry', untilMs: untilMs(attempts) } as const);
    this.#retries.set(lane, { item, deferral, attempts, failures, ...next });
  }
}
