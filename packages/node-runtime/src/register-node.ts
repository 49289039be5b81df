// Registers this node in the metadata: a claim on its node id (node-id-claim.ts), kept alive by heartbeats.
// If the lease expires, the node registers again. If another process has taken the node id, it must stop.

import { randomUUID } from 'node:crypto';
import { type LeaseId, LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, systemClock, type Timer } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { later } from '@robustmq/stdx/dual-clock-timestamp';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { retry } from '@robustmq/stdx/retry';
import { RuntimeError } from './errors.js';
import type { CheckResult } from './health.js';
import { LEASE_TTL_MS, NodeIdClaim, type NodeIdClaimDeps } from './node-id-claim.js';
import type { NodeRecord } from './node-registration-record.js';
import { limitedSignal } from './timeout-signal.js';

export interface RegisterNodeOptions {
  readonly node: Omit<NodeRecord, 'incarnation' | 'startedAt'>;
  /** How long the node counts as alive after its last heartbeat. Default: 10,000 ms, or three heartbeats. */
  readonly leaseTtlMs?: number;
  /** Aborts the wait for the metadata service, or for another holder of the node id. */
  readonly signal?: AbortSignal;
}

export interface RegisterNodeDeps {
  readonly meta: MetaClient;
  readonly clock?: Clock;
  readonly log?: Logger;
  /** Called once if another process has taken the node id. This process must then stop. */
  readonly onReplaced: (error: RuntimeError) => void;
  /** Runs in close() while the node is still registered, because peers may need to reach it. */
  readonly beforeLeaving?: () => Promise<void>;
  /** @internal See NodeIdClaimDeps. */
  readonly hasExited?: NodeIdClaimDeps['hasExited'];
  /** Reports what the registration is waiting for. */
  readonly note?: (waitingFor: string) => void;
}

export interface NodeRegistration extends AsyncDisposable {
  readonly record: NodeRecord;
  /** The current lease. It changes if the node has to register again. */
  readonly lease: LeaseId;
  /** The lease cannot expire before this time on this process's clock. */
  readonly heldUntilMs: number;
  /** The health check: whether a heartbeat was confirmed within the last TTL. */
  check(): CheckResult;
  /** Updates the node record, for example with the addresses of newly opened listeners. */
  update(change: Partial<Pick<NodeRecord, 'roles' | 'addresses'>>): Promise<void>;
  /** Deregisters the node and stops the heartbeats. */
  close(): Promise<void>;
}

/** With three heartbeats per TTL, two may be lost. */
const HEARTBEATS_PER_TTL = 3;
/** The timeout for revoking the lease. It is short, because the lease expires anyway. */
const REVOKE_MS_MAX = 1_000;

/** Resolves when this node is registered. Throws NODE_ID_TAKEN, MetaError, or the signal's reason. */
export async function registerNode(options: RegisterNodeOptions, deps: RegisterNodeDeps): Promise<NodeRegistration> {
  const registration = new Registration(options, deps);
  await registration.start(options.signal);
  return registration;
}

type State =
  | { readonly kind: 'registering' }
  /** `confirmedMs` is the time at which the last confirmed heartbeat was sent. The TTL cannot have started earlier. */
  | { readonly kind: 'registered'; readonly confirmedMs: number }
  | { readonly kind: 'replaced'; readonly error: RuntimeError }
  | { readonly kind: 'closed' };

class Registration implements NodeRegistration {
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #onReplaced: (error: RuntimeError) => void;
  readonly #beforeLeaving: () => Promise<void>;
  readonly #note: (waitingFor: string) => void;
  readonly #ttlMs: number;
  readonly #heartbeatMs: number;
  readonly #claim: NodeIdClaim;
  readonly #renewer: LeaseRenewer;
  readonly #closing = new AbortController();
  #state: State = { kind: 'registering' };
  #lease: LeaseId = '';
  #reregisterTimer: Timer | undefined;
  /** Why the last heartbeat failed; undefined after a confirmed one. */
  #lastFailure: string | undefined;
  /** The current or most recent re-registration attempt. */
  #reregistering: Promise<void> = Promise.resolve();
  #closed: Promise<void> | undefined;

  constructor({ node, leaseTtlMs = LEASE_TTL_MS }: RegisterNodeOptions, deps: RegisterNodeDeps) {
    const { meta, clock = systemClock, log = nullLogger, onReplaced, note = () => {} } = deps;
    this.#beforeLeaving = deps.beforeLeaving ?? (async () => {});
    this.#clock = clock;
    this.#log = log;
    this.#onReplaced = onReplaced;
    this.#note = note;
    this.#ttlMs = leaseTtlMs;
    this.#heartbeatMs = leaseTtlMs / HEARTBEATS_PER_TTL;
    const record = { ...node, incarnation: randomUUID(), startedAt: new Date(clock.wallTime()).toISOString() };
    this.#claim = new NodeIdClaim(record, leaseTtlMs, { meta, clock, log, note, hasExited: deps.hasExited });
    this.#renewer = new LeaseRenewer(
      { ttlMs: leaseTtlMs, renewEveryMs: this.#heartbeatMs, renewalTimeoutMs: this.#heartbeatMs },
      {
        meta,
        clock,
        onRenewed: () => this.#onLeaseConfirmed(),
        onFailed: (error) => this.#heartbeatFailed(error),
        onExpired: () => {
          log.warn('the lease of this node expired; registering again');
          this.#reregistering = this.#reregister();
        },
      },
    );
  }

  get record(): NodeRecord {
    return this.#claim.record;
  }

  get lease(): LeaseId {
    return this.#lease;
  }

  get heldUntilMs(): number {
    return this.#state.kind === 'registered' ? this.#state.confirmedMs + this.#ttlMs : 0;
  }

  async start(signal: AbortSignal | undefined): Promise<void> {
    const backoff = new Backoff({ firstMs: 100, longestMs: 2000 }, createPrng(this.record.incarnation));
    await retry(() => this.#register({ waitMs: this.#ttlMs + this.#heartbeatMs, signal }), {
      clock: this.#clock,
      delays: backoff,
      signal,
      // If the failed attempt did write the record, the record has this process's incarnation and may be overwritten.
      isRetryable: (error) => error instanceof CodedError && ['later', 'unknown'].includes(lastFailureOf(error).next),
      onRetry: (error) => {
        this.#note(errorMessage(error));
        if (backoff.attempts === 1)
          this.#log.warn({ why: errorMessage(error) }, 'the metadata service is not ready; waiting');
      },
    });
  }

  check(): CheckResult {
    switch (this.#state.kind) {
      case 'registering':
        return { ok: false, reason: 'registering' };
      case 'registered': {
        const silentMs = this.#clock.now() - this.#state.confirmedMs;
        if (silentMs <= this.#ttlMs) return { ok: true };
        const why = this.#lastFailure ?? 'the process was stalled';
        return { ok: false, reason: `no heartbeat was confirmed for ${Math.round(silentMs)} ms: ${why}` };
      }
      case 'replaced':
        return { ok: false, reason: this.#state.error.message };
      case 'closed':
        return { ok: false, reason: 'closed' };
    }
  }

  async update(change: Partial<Pick<NodeRecord, 'roles' | 'addresses'>>): Promise<void> {
    assert(this.#state.kind === 'registered', 'only a registered node changes its record');
    await this.#reregistering; // a concurrent re-registration may write the old record
    await this.#claim.rewrite({ ...this.record, ...change }, this.#lease);
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    if (this.#state.kind === 'registered') await this.#beforeLeaving();
    const wasRegistered = this.#state.kind === 'registered';
    this.#state = { kind: 'closed' };
    this.#reregisterTimer?.cancel();
    this.#renewer.stop();
    this.#closing.abort();
    await this.#reregistering;
    if (!wasRegistered) return;
    const limit = limitedSignal({ afterMs: Math.min(REVOKE_MS_MAX, this.#heartbeatMs), clock: this.#clock });
    try {
      await this.#renewer.revoke({ signal: limit.signal });
    } catch (error) {
      // The lease expires a few seconds later instead.
      this.#log.debug({ why: errorMessage(error) }, 'failed to revoke the registration');
    } finally {
      limit.end();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #register(options: { readonly waitMs: number; readonly signal: AbortSignal | undefined }): Promise<void> {
    const { lease, sent } = await this.#claim.acquire(options);
    this.#lease = lease;
    this.#renewer.adopt(lease, later(sent, this.#ttlMs));
    this.#onLeaseConfirmed();
  }

  #onLeaseConfirmed(): void {
    if (this.#state.kind === 'closed') return;
    this.#state = { kind: 'registered', confirmedMs: this.#renewer.heldUntil.nowMs - this.#ttlMs };
    if (this.#lastFailure !== undefined) this.#log.info('heartbeats are confirmed again');
    this.#lastFailure = undefined;
  }

  /** Retries at the heartbeat interval. Never rejects; failures are logged and reported by check(). */
  async #reregister(): Promise<void> {
    const limit = limitedSignal({ afterMs: this.#heartbeatMs, clock: this.#clock, signal: this.#closing.signal });
    try {
      await this.#register({ waitMs: 0, signal: limit.signal });
    } catch (error) {
      this.#heartbeatFailed(error);
      if (this.#state.kind !== 'registered') return;
      this.#reregisterTimer = this.#clock.setTimer(this.#heartbeatMs, () => {
        this.#reregistering = this.#reregister();
      });
    } finally {
      limit.end();
    }
  }

  #heartbeatFailed(error: unknown): void {
    if (this.#state.kind === 'closed') return;
    if (error instanceof RuntimeError && error.code === 'NODE_ID_TAKEN') {
      this.#state = { kind: 'replaced', error };
      this.#renewer.stop();
      this.#onReplaced(error);
      return;
    }
    const why = errorMessage(error);
    if (this.#lastFailure === undefined) this.#log.warn({ why }, 'a heartbeat was not confirmed');
    this.#lastFailure = why;
  }
}
