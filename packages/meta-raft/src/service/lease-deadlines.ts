import { BinaryHeap } from '@robustmq/stdx/binary-heap';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { LEASE_TTL_MS_MIN } from '../client/call-to-command-mapping.js';
import type { LeaseId, LeaseRecord } from '../state/record-codec.js';

export interface LeaseDeadlinesDeps {
  readonly clock: Clock;
  /**
   * Proposes the expiry, fenced by the leader's term. Resolves regardless of the outcome. If the lease still exists,
   * the expiry is retried.
   */
  readonly expire: (lease: LeaseRecord, term: number) => Promise<void>;
  /**
   * Resolves once this node's leadership has been confirmed again, and earlier keep-alives have been processed. Absent
   * if no other node could be leader. A check that is not urgent may wait for the next heartbeats, because no lease is
   * about to expire.
   */
  readonly confirm?: (check: { readonly isUrgent: boolean }) => Promise<void>;
  /** Called when leases were reset to their full TTL after a stall. */
  readonly onStall?: (standstillMs: number, leases: number) => void;
}

export type KeepAliveOutcome =
  | { readonly outcome: 'renewed'; readonly ttlMs: number }
  | { readonly outcome: 'not-found' }
  | { readonly outcome: 'not-leading' };

interface Countdown {
  readonly lease: LeaseRecord;
  deadlineMs: number;
  /** The number of extensions due to stalls since the last renewal. */
  extensions: number;
  /**
   * `unclear` means that a proposed expiry has an unknown outcome and will be retried. Once an expiry is proposed,
   * keep-alives no longer renew the lease, because the expiry could still delete its keys.
   */
  phase: 'running' | 'expiring' | 'unclear';
}

interface Due {
  readonly deadlineMs: number;
  readonly countdown: Countdown;
}

/** The maximum number of concurrent expiry proposals, so that a mass expiry does not starve writes. */
const EXPIRING_MAX = 64;
/** The retry delay for an expiry that could not be proposed, for example under overload. */
const EXPIRE_RETRY_MS = 500;
/** The interval between leadership checks. A stall is underestimated by at most this much. */
const CHECK_INTERVAL_MS = 500;
/**
 * A stall that lasts a third of a lease's TTL resets the lease to its full TTL. A holder renews three times per TTL, so
 * after such a stall it may have only one attempt left. Shorter stalls, as in a busy process, do not delay the expiry
 * of a dead holder's lease.
 */
const STALLS_PER_TTL = 3;
/**
 * The maximum number of times in a row that stalls can extend a lease that is not renewed. On a slow disk under steady
 * writes, every leadership check may be late and look like a stall. Without this limit, the lease of a dead holder
 * would then never expire.
 */
const EXTENSIONS_MAX = 2;

/**
 * Tracks lease deadlines on the leader. Keep-alives are not replicated: they only move a local deadline, and a new
 * leader resets every lease to its full TTL. Time is monotonic (Clock.now), so a wall-clock jump expires nothing.
 *
 * The leader regularly checks that it is still the leader. A lease expires only after a successful check that started
 * after the lease's deadline.
 *
 * While the process is paused or the quorum is unreachable, no holder can renew. Such a stall also delays the check, so
 * the delay shows how long the stall lasted.
 */
export class LeaseDeadlines {
  readonly #deps: LeaseDeadlinesDeps;
  readonly #countdowns = new Map<LeaseId, Countdown>();
  /**
   * Every running countdown has at least one entry here that is due at or before the countdown's deadline. Other
   * entries are stale.
   */
  readonly #due = new BinaryHeap<Due>((a, b) => a.deadlineMs < b.deadlineMs);
  #term: number | undefined;
  #timer: { readonly dueMs: number; readonly timer: Timer } | undefined;
  /**
   * The leadership check that has not succeeded yet. Holds the time at which its first attempt was due, and whether an
   * attempt is in flight.
   */
  #check: { readonly dueMs: number; state: 'asking' | 'refused' } | undefined;
  /** The start time of the last confirmed check. Leases that were due by then may expire. */
  #checkedMs = Number.NEGATIVE_INFINITY;
  #expiring = 0;

  constructor(deps: LeaseDeadlinesDeps) {
    this.#deps = deps;
  }

  /** Starts tracking when this node becomes leader. Every lease gets its full TTL. Expiries are fenced by `term`. */
  lead(term: number, leases: readonly LeaseRecord[]): void {
    this.follow();
    this.#term = term;
    for (const lease of leases) this.granted(lease);
  }

  /** Stops tracking when this node loses leadership. */
  follow(): void {
    this.#term = undefined;
    this.#countdowns.clear();
    this.#due.clear();
    this.#expiring = 0;
    this.#check = undefined;
    this.#timer?.timer.cancel();
    this.#timer = undefined;
  }

  granted(lease: LeaseRecord): void {
    if (this.#term === undefined) return;
    const countdown: Countdown = {
      lease,
      deadlineMs: this.#deps.clock.now() + lease.ttlMs,
      extensions: 0,
      phase: 'running',
    };
    this.#countdowns.set(lease.id, countdown);
    this.#schedule(countdown);
  }

  removed(id: LeaseId): void {
    this.#countdowns.delete(id);
  }

  keepAlive(id: LeaseId): KeepAliveOutcome {
    if (this.#term === undefined) return { outcome: 'not-leading' };
    const countdown = this.#countdowns.get(id);
    if (countdown?.phase !== 'running') return { outcome: 'not-found' };
    // The heap entry keeps the old deadline. When that is reached, the countdown is requeued with the new deadline.
    countdown.deadlineMs = this.#deps.clock.now() + countdown.lease.ttlMs;
    countdown.extensions = 0;
    return { outcome: 'renewed', ttlMs: countdown.lease.ttlMs };
  }

  /** Returns the remaining milliseconds (at least 0), or undefined if the lease is not tracked here. */
  remainingMs(id: LeaseId): number | undefined {
    const countdown = this.#countdowns.get(id);
    return countdown && Math.max(0, countdown.deadlineMs - this.#deps.clock.now());
  }

  #schedule(countdown: Countdown): void {
    this.#due.push({ deadlineMs: countdown.deadlineMs, countdown });
    this.#arm();
  }

  /** Schedules the next check: when a lease is due, and at least every CHECK_INTERVAL_MS while there are leases. */
  #arm(): void {
    const next = this.#due.peek();
    if (!next || this.#countdowns.size === 0 || this.#check?.state === 'asking') return;
    const nowMs = this.#deps.clock.now();
    // Wait a full interval after a failed check, or if the next lease is only waiting for other expiries to finish.
    const waits = next.deadlineMs <= this.#checkedMs || this.#check?.state === 'refused';
    const dueMs = waits
      ? nowMs + CHECK_INTERVAL_MS
      : Math.max(nowMs, Math.min(next.deadlineMs, nowMs + CHECK_INTERVAL_MS));
    if (this.#timer && this.#timer.dueMs <= dueMs) return;
    this.#timer?.timer.cancel();
    this.#timer = { dueMs, timer: this.#deps.clock.setTimer(dueMs - nowMs, () => this.#onTimer(dueMs)) };
  }

  #isAnyDueBy(ms: number): boolean {
    if ((this.#due.peek()?.deadlineMs ?? Number.POSITIVE_INFINITY) > ms) return false;
    // The entry may be stale, because a renewal does not move it.
    for (const { deadlineMs } of this.#countdowns.values()) if (deadlineMs <= ms) return true;
    return false;
  }

  #onTimer(dueMs: number): void {
    this.#timer = undefined;
    const { clock, confirm } = this.#deps;
    const check = { dueMs: this.#check?.dueMs ?? dueMs, state: 'asking' as const };
    const startedMs = Math.max(dueMs, clock.now()); // a timer may fire a fraction of a millisecond early
    this.#check = check;
    if (!confirm) {
      this.#confirmed(check.dueMs, startedMs);
      return;
    }
    confirm({ isUrgent: this.#isAnyDueBy(startedMs + CHECK_INTERVAL_MS) }).then(
      () => {
        if (this.#check === check) this.#confirmed(check.dueMs, startedMs);
      },
      () => {
        if (this.#check !== check) return; // leadership was lost
        this.#check = { dueMs: check.dueMs, state: 'refused' };
        this.#arm();
      },
    );
  }

  #confirmed(dueMs: number, startedMs: number): void {
    this.#check = undefined;
    this.#checkedMs = startedMs;
    this.#extendAfterStall(this.#deps.clock.now() - dueMs);
    this.#expireDue();
  }

  /** Resets the TTL of leases whose holders may have missed renewals during a stall. */
  #extendAfterStall(standstillMs: number): void {
    const ttlMaxMs = standstillMs * STALLS_PER_TTL;
    if (ttlMaxMs < LEASE_TTL_MS_MIN) return;
    const nowMs = this.#deps.clock.now();
    let leases = 0;
    for (const countdown of this.#countdowns.values()) {
      if (countdown.phase !== 'running' || countdown.lease.ttlMs > ttlMaxMs) continue;
      if (countdown.extensions >= EXTENSIONS_MAX) continue;
      countdown.extensions++;
      countdown.deadlineMs = nowMs + countdown.lease.ttlMs;
      leases++;
    }
    if (leases > 0) this.#deps.onStall?.(standstillMs, leases);
  }

  #expireDue(): void {
    for (let next = this.#due.peek(); next && next.deadlineMs <= this.#checkedMs; next = this.#due.peek()) {
      if (this.#expiring >= EXPIRING_MAX) break; // resumes when an expiry finishes
      this.#due.shift();
      const { countdown } = next;
      if (this.#countdowns.get(countdown.lease.id) !== countdown || countdown.phase === 'expiring') continue; // stale
      if (countdown.deadlineMs > this.#checkedMs) this.#due.push({ deadlineMs: countdown.deadlineMs, countdown });
      else void this.#expire(countdown);
    }
    this.#arm();
  }

  async #expire(countdown: Countdown): Promise<void> {
    const term = this.#term;
    if (term === undefined) return;
    countdown.phase = 'expiring';
    this.#expiring++;
    try {
      await this.#deps.expire(countdown.lease, term);
    } finally {
      if (this.#term === term) this.#expireEnded(countdown);
    }
  }

  #expireEnded(countdown: Countdown): void {
    this.#expiring--;
    if (this.#countdowns.get(countdown.lease.id) === countdown) {
      countdown.phase = 'unclear';
      countdown.deadlineMs = this.#deps.clock.now() + EXPIRE_RETRY_MS;
      this.#due.push({ deadlineMs: countdown.deadlineMs, countdown });
    }
    this.#expireDue();
  }
}
