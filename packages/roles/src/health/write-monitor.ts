// Detects stalled and rejected writes from their outcomes. This works for every backend, and catches failures that no
// probe can see, such as a database with a full disk.

import type { Clock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';

/** Writes without progress for this long count as stalled. It is longer than an election or a slow sync. */
const STALL_MS = 5_000;
/**
 * After a rejection, a successful write to another key clears the failure only once this time has passed. A full
 * backend may still accept some writes.
 */
const REFUSAL_HOLD_MS = 5_000;

/** Codes of StorageError and MetaError that describe the backend, not the individual request. */
const BACKEND_ERRORS: ReadonlySet<string> = new Set([
  'DISK_FULL',
  'ENGINE_UNFIT',
  'FAILED',
  'REFUSED',
  'UNAVAILABLE',
  'UNKNOWN_OUTCOME',
  'DAMAGED',
  'DEADLINE',
  'NO_SPACE',
  'OUTCOME_UNKNOWN',
  'UNAUTHENTICATED',
]);

export type WriteFailure =
  | { readonly kind: 'stalled'; readonly forMs: number }
  | { readonly kind: 'refused'; readonly agoMs: number; readonly error: CodedError };

export class WriteMonitor {
  readonly #clock: Clock;
  /** For each key: the number of writes in flight, and when they last made progress. */
  readonly #inFlight = new Map<string, { count: number; sinceMs: number }>();
  /** The last write that the backend rejected, until a later success clears it. */
  #refusal: { readonly key: string; readonly atMs: number; readonly error: CodedError } | undefined;
  #succeededAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Tracks one write. Each key, such as a shard, can stall independently of the others. */
  readonly track = (key: string, write: Promise<unknown>): void => {
    const writes = this.#inFlight.get(key) ?? { count: 0, sinceMs: this.#clock.now() };
    if (writes.count++ === 0) this.#inFlight.set(key, writes);
    const complete = (): number => {
      if (--writes.count === 0) this.#inFlight.delete(key);
      writes.sinceMs = this.#clock.now();
      return writes.sinceMs;
    };
    write.then(
      () => {
        const nowMs = complete();
        this.#succeededAtMs = nowMs;
        const refusal = this.#refusal;
        if (refusal && (refusal.key === key || nowMs - refusal.atMs >= REFUSAL_HOLD_MS)) this.#refusal = undefined;
      },
      (error: unknown) => {
        const atMs = complete();
        if (error instanceof CodedError && BACKEND_ERRORS.has(error.code)) this.#refusal = { key, atMs, error };
      },
    );
  };

  hasSucceededWithin(ms: number): boolean {
    return this.#clock.now() - this.#succeededAtMs < ms;
  }

  /** Undefined while writes succeed. A rejection is reported until a later write succeeds. */
  get failure(): WriteFailure | undefined {
    const nowMs = this.#clock.now();
    let forMs = 0;
    for (const { sinceMs } of this.#inFlight.values()) forMs = Math.max(forMs, nowMs - sinceMs);
    if (forMs >= STALL_MS) return { kind: 'stalled', forMs };
    return this.#refusal && { kind: 'refused', agoMs: nowMs - this.#refusal.atMs, error: this.#refusal.error };
  }
}

/**
 * Describes a failure of writes to `backend`, followed by `advice`. If the error has its own advice, `advice` is
 * omitted.
 */
export function describeFailure(backend: string, failure: WriteFailure, advice: string): string {
  if (failure.kind === 'stalled') return `writes to ${backend} have stalled for ${seconds(failure.forMs)}. ${advice}`;
  return withAdvice(`a write to ${backend} failed ${seconds(failure.agoMs)} ago: ${failure.error.message}`, advice);
}

/** Appends `advice`, unless the text already has a second sentence, which by convention is advice. */
export function withAdvice(text: string, advice: string): string {
  const bare = text.replace(/\.$/, '');
  return /\. [A-Z]/.test(bare) ? bare : `${bare}. ${advice}`;
}

const seconds = (ms: number): string => `${Math.round(ms / 1000)} s`;
