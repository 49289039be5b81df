// Finds the job that ends the process of a worker of work(), and with it the broker that would count its attempt.
//
//   1. A marker is stored before the first job, and deleted at an orderly stop.
//   2. If the marker survives, or a peer vanishes with jobs, each start is stored before it happens, for a minute.
//   3. A stored start that a crash interrupts makes its job a suspect (delivery-failures.ts).
//   4. Suspects run in shrinking batches. An attempt counts only if the job was meant to run alone, and did.
//
// A batch spans all queues, because they share a process. It also spans all brokers, because a broker that loses its
// quorum to another's crash cannot tell that it was not at fault.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { crashBatchMax, ISOLATION } from './delivery-failures.js';
import type { GroupMessage } from './group-message.js';
import type { JobHistory } from './job-history.js';
import type { JobStore } from './job-store.js';

export interface GuardedQueue {
  readonly history: JobHistory;
  /** Passes a job that has waited to the worker that has acquired it. */
  start(item: GroupMessage): void;
}

const RECORDING_MS = 60_000;

const isSuspect = ({ history }: GroupMessage): boolean => crashBatchMax(history) < Number.POSITIVE_INFINITY;

export class CrashGuard {
  readonly #clock: Clock;
  readonly #store: JobStore;
  /** The acquired jobs that wait for their batch, in order. Bounded by the workers' concurrency. */
  readonly #waiting = new Map<GroupMessage, GuardedQueue>();
  /** The admitted jobs. */
  readonly #running = new Map<GroupMessage, GuardedQueue>();
  /** Those of them that wait for their record. */
  readonly #starting = new Set<GroupMessage>();
  /** Those of them whose start is recorded, each with the end of its exclusion. */
  readonly #recorded = new Map<GroupMessage, number>();
  /** Those of them that are suspects. While there is one, every running job is recorded. */
  readonly #suspects = new Set<GroupMessage>();
  /** Until when starts are recorded. `pending`: the minute begins with the next job. */
  #recording: 'off' | 'pending' | { readonly untilMs: number } = 'off';
  /** Resolves when the last batch has started. */
  #lastBatch: Promise<void> = Promise.resolve();
  #timer: Timer | undefined;
  #isScheduled = false;
  #isClosed = false;

  constructor(clock: Clock, store: JobStore) {
    this.#clock = clock;
    this.#store = store;
  }

  /** Stores the marker in advance, so that the first job need not wait for it. */
  async prepare(): Promise<void> {
    if (this.#isClosed) return;
    this.#store.hasMarker = true;
    await this.#store.flush();
  }

  onCrash(): void {
    this.#recording = 'pending';
  }

  /** Called when a worker has acquired a job. After `later`, the guard calls start(). */
  admit(item: GroupMessage, queue: GuardedQueue): 'now' | 'later' {
    const isIdle = this.#waiting.size + this.#starting.size + this.#suspects.size === 0;
    if (isIdle && this.#recording === 'off' && this.#store.hasMarker && !isSuspect(item)) {
      this.#running.set(item, queue);
      return 'now';
    }
    this.#waiting.set(item, queue);
    this.#schedule();
    return 'later';
  }

  /** Adds a job that the previous coordinator has started. */
  adopt(item: GroupMessage, queue: GuardedQueue): void {
    this.#store.hasMarker = true;
    this.#running.set(item, queue);
  }

  /** Called when a worker no longer has the job. */
  onEnded(item: GroupMessage): void {
    if (this.#recorded.delete(item)) this.#running.get(item)?.history.onStopped(item);
    this.#running.delete(item);
    this.#suspects.delete(item);
    if (this.#waiting.size > 0) this.#schedule();
  }

  /** The jobs that workers have acquired. */
  copies(): GroupMessage[] {
    return [...this.#waiting.keys(), ...this.#running.keys()];
  }

  /** Records an orderly stop. */
  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    for (const item of this.#recorded.keys()) this.onEnded(item);
    this.#store.hasMarker = false;
  }

  /** The jobs of one dispatch form one batch. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      if (!this.#isClosed) this.#startBatch();
    });
  }

  #startBatch(): void {
    const batch: GroupMessage[] = [];
    let mustFlush = !this.#store.hasMarker;
    this.#store.hasMarker = true;
    this.#timer?.cancel();
    for (const [item, queue] of this.#waiting) {
      const isIsolating = this.#suspects.size > 0 || isSuspect(item);
      const waitMs = isIsolating ? this.#waitMsOf(item) : 0;
      if (waitMs > 0) {
        this.#timer = this.#clock.setTimer(Math.ceil(waitMs), () => this.#schedule());
        break;
      }
      batch.push(item);
      this.#waiting.delete(item);
      this.#running.set(item, queue);
      this.#starting.add(item);
      if (isSuspect(item)) this.#suspects.add(item);
      if (this.#isRecording() || isIsolating) this.#record(item, queue);
      mustFlush ||= this.#recorded.has(item);
    }
    if (batch.length === 0) return;
    this.#lastBatch = Promise.all([this.#lastBatch, mustFlush && this.#store.flush()]).then(() => {
      for (const item of batch) {
        this.#starting.delete(item);
        this.#running.get(item)?.start(item);
      }
    });
  }

  #isRecording(): boolean {
    const nowMs = this.#clock.now();
    if (this.#recording === 'pending') this.#recording = { untilMs: nowMs + RECORDING_MS };
    if (this.#recording !== 'off' && nowMs >= this.#recording.untilMs) this.#recording = 'off';
    return this.#recording !== 'off';
  }

  /** Returns 0 if the job may join the running ones, or else the time until the next exclusion ends. */
  #waitMsOf({ history }: GroupMessage): number {
    const nowMs = this.#clock.now();
    let size = 0;
    let sizeMax = crashBatchMax(history);
    let waitMs = Number.POSITIVE_INFINITY;
    for (const [other, queue] of this.#running) {
      const untilMs = this.#recorded.get(other) ?? this.#record(other, queue);
      if (untilMs <= nowMs) continue;
      size++;
      sizeMax = Math.min(sizeMax, crashBatchMax(other.history));
      waitMs = Math.min(waitMs, untilMs - nowMs);
    }
    return size < sizeMax ? 0 : waitMs;
  }

  /** Returns the end of the job's exclusion. */
  #record(item: GroupMessage, { history }: GuardedQueue): number {
    const untilMs = this.#clock.now() + Math.min(ISOLATION.firstMs * 2 ** item.history.crashes, ISOLATION.msMax);
    this.#recorded.set(item, untilMs);
    history.save(item, { state: 'started', epoch: item.member?.worker?.epoch ?? 0 });
    return untilMs;
  }
}
