// Keeps one lease at a time alive, and tracks until when it is certain to be held.
//
// Invariants:
//   - A renewal never waits for the response to the previous one: it extends the lease even if responses are lost.
//   - The TTL counts from the request, by the monotonic and the wall clock: only the latter advances during a suspend.
//   - No callback is called for a lease that has been replaced, or after stop().

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { LONG_AGO, later, type Moment, momentOf } from '@robustmq/stdx/dual-clock-timestamp';
import { MetaError } from '../errors.js';
import type { CallOptions, LeaseId, MetaClient } from './meta-client-interface.js';

export interface LeaseRenewerOptions {
  readonly ttlMs: number;
  readonly renewEveryMs: number;
  /** A renewal without a response fails after this time. Default: the request timeout of the client. */
  readonly renewalTimeoutMs?: number;
}

export interface LeaseRenewerDeps {
  readonly meta: Pick<MetaClient, 'grantLease' | 'keepLeaseAlive' | 'revokeLease'>;
  readonly clock: Clock;
  readonly onRenewed?: () => void;
  /** A renewal failed. The lease may still exist, and renewals continue. */
  readonly onFailed?: (error: unknown) => void;
  /** The lease and its keys are gone. Called once for each lease; acquire() then grants a new one. */
  readonly onExpired?: (error: unknown) => void;
}

export class LeaseRenewer {
  readonly #options: LeaseRenewerOptions;
  readonly #deps: LeaseRenewerDeps;
  /** Renewals in flight; their timeout bounds their number. */
  readonly #renewals = new Set<AbortController>();
  #id: LeaseId | undefined;
  #heldUntil = LONG_AGO;
  #unansweredSinceMs = Number.POSITIVE_INFINITY;
  #granting: Promise<LeaseId> | undefined;
  #timer: Timer | undefined;

  constructor(options: LeaseRenewerOptions, deps: LeaseRenewerDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** The current lease; undefined before the first one, and after it has expired or was revoked. */
  get id(): LeaseId | undefined {
    return this.#id;
  }

  /** The lease cannot have expired before this moment. */
  get heldUntil(): Moment {
    return this.#heldUntil;
  }

  /** When the first renewal since the last successful one was sent, by Clock.now(); infinite if there is none. */
  get unansweredSinceMs(): number {
    return this.#unansweredSinceMs;
  }

  /** Returns the current lease, or grants one, and renews it until stop() or revoke(). Errors: MetaError. */
  acquire(options?: CallOptions): Promise<LeaseId> {
    this.#start();
    if (this.#id !== undefined) return Promise.resolve(this.#id);
    this.#granting ??= this.#grant(options).finally(() => {
      this.#granting = undefined;
    });
    return this.#granting;
  }

  /** Renews a lease that was granted elsewhere, instead of the current one. */
  adopt(id: LeaseId, heldUntil = LONG_AGO): void {
    this.#start();
    if (id !== this.#id) this.#replace(id, heldUntil);
  }

  /** Renews ahead of schedule, unless an earlier renewal is unanswered. */
  renewNow(): void {
    if (this.#timer !== undefined && this.#unansweredSinceMs === Number.POSITIVE_INFINITY) void this.#renew();
  }

  /** Drops the current lease if a write under it failed because it has expired. Returns whether that was the error. */
  noteExpiry(id: LeaseId, error: unknown): boolean {
    if (!(error instanceof CodedError) || error.code !== 'LEASE_NOT_FOUND') return false;
    if (id !== this.#id) return true;
    this.#replace(undefined, LONG_AGO);
    if (this.#timer !== undefined) this.#deps.onExpired?.(error);
    return true;
  }

  /** Stops renewing; the lease then expires by itself. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const renewal of this.#renewals) renewal.abort();
  }

  /** Stops renewing and deletes the lease with its keys. Errors: MetaError; the lease then expires by itself. */
  async revoke(options?: CallOptions): Promise<void> {
    this.stop();
    const id = this.#id;
    this.#replace(undefined, LONG_AGO);
    if (id !== undefined) await this.#deps.meta.revokeLease(id, options);
  }

  async #grant(options: CallOptions | undefined): Promise<LeaseId> {
    const sent = momentOf(this.#deps.clock);
    const { id, ttlMs } = await this.#deps.meta.grantLease(this.#options.ttlMs, options);
    this.#replace(id, later(sent, ttlMs));
    return id;
  }

  #replace(id: LeaseId | undefined, heldUntil: Moment): void {
    this.#id = id;
    this.#heldUntil = heldUntil;
    this.#unansweredSinceMs = Number.POSITIVE_INFINITY;
  }

  #start(): void {
    this.#timer ??= this.#deps.clock.setTimer(this.#options.renewEveryMs, () => {
      this.#timer = undefined;
      this.#start();
      void this.#renew();
    });
  }

  async #renew(): Promise<void> {
    const id = this.#id;
    if (id === undefined) return;
    const { meta, clock, onRenewed, onFailed } = this.#deps;
    const sent = momentOf(clock);
    this.#unansweredSinceMs = Math.min(this.#unansweredSinceMs, sent.nowMs);
    const renewal = new AbortController();
    const timeout = this.#limit(renewal);
    const isCurrent = () => id === this.#id && this.#timer !== undefined;
    this.#renewals.add(renewal);
    try {
      const { ttlMs } = await meta.keepLeaseAlive(id, { signal: renewal.signal });
      if (!isCurrent()) return;
      this.#unansweredSinceMs = Number.POSITIVE_INFINITY;
      // Responses may arrive out of order.
      if (sent.nowMs + ttlMs >= this.#heldUntil.nowMs) this.#heldUntil = later(sent, ttlMs);
      onRenewed?.();
    } catch (error) {
      if (isCurrent() && !this.noteExpiry(id, error)) onFailed?.(error);
    } finally {
      timeout?.cancel();
      this.#renewals.delete(renewal);
    }
  }

  #limit(renewal: AbortController): Timer | undefined {
    const { renewalTimeoutMs } = this.#options;
    if (renewalTimeoutMs === undefined) return undefined;
    return this.#deps.clock.setTimer(renewalTimeoutMs, () =>
      renewal.abort(new MetaError('DEADLINE', `the metadata did not answer within ${Math.round(renewalTimeoutMs)} ms`)),
    );
  }
}
