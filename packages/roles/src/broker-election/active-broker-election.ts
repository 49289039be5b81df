// The broker claim: the right of this node to run a broker. The claim is one metadata key under a lease. It is either
// held exclusively or shared by all brokers.
//
// Invariants:
//   - Before an exclusive claim becomes shared, a node must take it over exclusively. This fences the previous holder.
//   - An exclusive holder reads nothing until the metadata, the session store and storage all reject lower epochs. So a
//     broker that stalled for longer than its lease cannot write when it resumes.

import {
  FencedMetaClient,
  type MetaClient,
  MetaError,
  type MetaErrorCode,
  unchanged,
} from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LONG_AGO, type Moment } from '@robustmq/stdx/dual-clock-timestamp';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { ActiveBrokerMonitor, type ProbeHolder } from './active-broker-monitor.js';
import type { ClusterJoin } from './broker-reachability.js';
import { CLAIM_KEYS, encodeClaim, type Holder } from './claim-record.js';
import {
  type AttemptDeps,
  attemptClaim,
  type Candidate,
  claimRenewer,
  type Grant,
  type StandbyReason,
  underLease,
} from './election-attempt.js';
import { describeRollback } from './rollback-restart-message.js';

const RETRY_MS = 250;
/** The retry interval for the peer check, which opens a connection to every peer. */
const PEER_RETRY_MS = 500;
/** Releasing the claim must not delay a shutdown; the lease expires by itself. */
const RELEASE_TIMEOUT_MS = 500;
/** Errors that allow a retry: the lease expired immediately, or another node acquired the claim first. */
const TRANSIENT_CODES: readonly string[] = ['LEASE_NOT_FOUND', 'FENCED'] satisfies MetaErrorCode[];

/** The startup deadline does not apply to a standby, because its other roles keep running while it waits. */
export const STANDBY_MS_MAX = 365 * 24 * 60 * 60 * 1000;

export type BrokerClaimOptions = Omit<Holder, 'forAll'> & Pick<Candidate, 'hasLocalMessages'>;

export interface BrokerClaimDeps extends AttemptDeps {
  readonly log: Logger;
  readonly probe: ProbeHolder;
  /** Present if the broker will serve together with other brokers. The claim takes ownership of this object. */
  readonly join?: ClusterJoin | undefined;
  /** Called after every failed attempt. */
  readonly onStandby?: (reason: StandbyReason) => void;
}

export class BrokerClaim implements AsyncDisposable {
  readonly #holder: Holder;
  readonly #deps: BrokerClaimDeps;
  readonly #lost = new AbortController();
  /** How this node holds the claim: exclusively, or shared with the other brokers. */
  #grant: Grant;
  /** Stops the background task that restores the claim key after its lease has expired. */
  #stopMaintenance: () => Promise<void>;
  #isClosed = false;

  private constructor(holder: Holder, grant: Grant, deps: BrokerClaimDeps) {
    this.#holder = holder;
    this.#grant = grant;
    this.#deps = deps;
    this.#stopMaintenance = this.#startMaintenance();
  }

  /** Stands by until this node may run a broker. Errors: BROKER_TAKEN when the signal aborts. */
  static async take(options: BrokerClaimOptions, deps: BrokerClaimDeps, signal: AbortSignal): Promise<BrokerClaim> {
    const { meta, sessions, join, probe, clock, onDead } = deps;
    const { hasLocalMessages, ...own } = options;
    const holder: Holder = join ? { ...own, forAll: true } : own;
    const monitor = new ActiveBrokerMonitor(probe, clock);
    let claim: BrokerClaim | undefined;
    try {
      const attempt = () =>
        attemptClaim({ holder, hasLocalMessages }, { meta, sessions, clock, onDead, monitor, signal });
      const grant = await standBy(attempt, deps, { retryMs: RETRY_MS, signal }).finally(() => monitor.close());
      claim = new BrokerClaim(holder, grant, deps);
      if (join) await standBy(() => join.check(signal), deps, { retryMs: PEER_RETRY_MS, signal });
      return claim;
    } catch (error) {
      await (claim ?? join)?.[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Undefined if this is the only broker. */
  get join(): ClusterJoin | undefined {
    return this.#deps.join;
  }

  /** Undefined while the claim is shared, because each broker then allocates its own epoch. */
  get epoch(): number | undefined {
    return this.#grant.kind === 'exclusive' ? this.#grant.epoch : undefined;
  }

  /** Aborts with a RuntimeError BROKER_TAKEN when this broker has been replaced. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * The earliest moment at which another broker could take over. In the past unless the claim is exclusive and its key
   * is under the current lease.
   */
  get exclusiveUntil(): Moment {
    const grant = this.#grant;
    return grant.kind === 'exclusive' && grant.keyLease === grant.renewer.id ? grant.renewer.heldUntil : LONG_AGO;
  }

  /** Returns a client whose writes fail once an exclusive claim has been taken over. */
  fenced(meta: MetaClient): MetaClient {
    const { epoch } = this;
    return epoch === undefined ? meta : new FencedMetaClient(meta, { key: CLAIM_KEYS.epoch, epoch });
  }

  /**
   * Resolves when the broker may read storage. By then the previous exclusive holder is fenced, and its lease has
   * expired. If the claim is to be shared, other brokers may then join. Errors: MetaError, and those of `fenceStorage`.
   */
  async activate(fenceStorage: (epoch: number, onFenced: (cause: unknown) => void) => Promise<void>): Promise<void> {
    const { meta, clock, join } = this.#deps;
    const exclusive = this.#grant;
    if (exclusive.kind === 'shared') return;
    await fenceStorage(exclusive.epoch, (cause) => {
      if (this.#grant === exclusive) this.lose(cause);
    });
    if (exclusive.serveFromMs > clock.now()) await pause(clock, exclusive.serveFromMs - clock.now());
    if (join === undefined) return;
    await this.#stopMaintenance();
    this.#grant = await underLease(claimRenewer('shared', this.#deps), this.lost, async (renewer, lease) => {
      await this.fenced(meta).put(CLAIM_KEYS.claim, encodeClaim({ many: true }), { lease });
      return { kind: 'shared', renewer };
    });
    exclusive.renewer.stop();
    if (this.#isClosed) this.#grant.renewer.stop();
    else this.#stopMaintenance = this.#startMaintenance();
  }

  /**
   * Stops the broker, because it was fenced or removed from the broker list, or because storage or metadata was rolled
   * back. `why` replaces the default message.
   */
  lose(cause: unknown, why = describeRollback(cause)): void {
    if (this.lost.aborted || this.#isClosed) return;
    const what =
      this.#grant.kind === 'exclusive'
        ? 'another broker has taken over while this one was stalled or could not reach the cluster'
        : 'its peers have taken over from this broker, or may have, because it was stalled or could not reach them';
    const text =
      why ?? `${what} (${errorMessage(cause)}). Nothing was acknowledged since then; its clients are disconnected`;
    this.#deps.log.error(text);
    this.#lost.abort(new RuntimeError('BROKER_TAKEN', text, { cause }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await this.#stopMaintenance();
    await Promise.all([this.#release(), this.join?.[Symbol.asyncDispose]()]);
  }

  /**
   * Releases the claim, so that the next broker need not wait for the lease to expire. A shared claim is released by
   * the last broker.
   */
  async #release(): Promise<void> {
    const { meta, clock, log } = this.#deps;
    const grant = this.#grant;
    const { signal, end } = limitedSignal({ afterMs: RELEASE_TIMEOUT_MS, clock });
    try {
      if (grant.kind === 'shared') {
        const { kvs: others } = await meta.range({ prefix: BROKER_KEYS.brokers }, { signal, limit: 1 });
        if (others.length === 0) await grant.renewer.revoke({ signal });
      } else if (!this.lost.aborted) {
        const value = encodeClaim({ ...this.#holder, left: true });
        await this.fenced(meta).put(CLAIM_KEYS.claim, value, { lease: grant.keyLease, signal });
      }
    } catch (error) {
      log.debug(`the broker claim was not released: ${errorMessage(error)}`);
    } finally {
      end();
      grant.renewer.stop();
    }
  }

  /** Starts maintaining the claim key in the background. Returns a function that stops the maintenance. */
  #startMaintenance(): () => Promise<void> {
    const stop = new AbortController();
    const running = this.#maintain(stop.signal);
    return () => {
      stop.abort();
      return running;
    };
  }

  async #maintain(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    while (!signal.aborted && !this.lost.aborted) {
      try {
        await this.#restoreAndWatch(signal);
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof MetaError && error.code === 'FENCED') this.lose(error);
        else log.debug(`the broker claim could not be checked: ${errorMessage(error)}`);
      }
      await pause(clock, RETRY_MS, signal);
    }
  }

  /**
   * If the lease of the claim key has expired, writes the key again. Then watches the key until it is deleted or
   * attached to another lease.
   */
  async #restoreAndWatch(signal: AbortSignal): Promise<void> {
    const { meta } = this.#deps;
    const grant = this.#grant;
    const key = CLAIM_KEYS.claim;
    const { kvs, revision } = await meta.range({ key }, { signal });
    const [held] = kvs;
    const value = encodeClaim(grant.kind === 'shared' ? { many: true } : this.#holder);
    let lease = held?.lease;
    if (grant.kind === 'shared' && held !== undefined) {
      // Every broker renews the lease, because the one that wrote the key may stop.
      if (lease !== undefined && held.value.equals(value)) grant.renewer.adopt(lease);
    } else {
      lease = await grant.renewer.acquire({ signal });
      if (held?.lease !== lease) {
        const restore = { when: [unchanged(key, held)], then: [{ put: { key, value, lease } }] };
        if (!(await this.fenced(meta).transact(restore, { signal })).succeeded) return;
      }
      if (grant.kind === 'exclusive') grant.keyLease = lease; // also if the response to an earlier write was lost
    }
    for await (const { events } of meta.watch({ key }, { signal, fromRevision: revision + 1 }))
      if (events.some((event) => event.type === 'delete' || event.kv.lease !== lease)) return;
  }
}

/**
 * Retries `attempt` until it no longer returns a reason to wait, even through metadata outages. Logs each new reason.
 */
async function standBy<Result extends Grant | undefined>(
  attempt: () => Promise<Result | StandbyReason>,
  { clock, log, onStandby }: BrokerClaimDeps,
  { retryMs, signal }: { retryMs: number; signal: AbortSignal },
): Promise<Result> {
  let logged: string | undefined;
  while (!signal.aborted) {
    const result = await attempt().catch((error: unknown): StandbyReason => {
      if (
        !(error instanceof MetaError) ||
        (lastFailureOf(error).next === 'never' && !TRANSIENT_CODES.includes(error.code))
      )
        throw error;
      return { why: `cannot check which nodes run a broker: ${errorMessage(error)}`, needsOperator: true };
    });
    if (!isReason(result)) return result;
    if (result.why !== logged) log[result.needsOperator ? 'warn' : 'info'](`${result.why}; this node is on standby`);
    logged = result.why;
    onStandby?.(result);
    await pause(clock, retryMs, signal);
  }
  throw new RuntimeError('BROKER_TAKEN', logged ?? 'the start was aborted');
}

const isReason = (result: Grant | StandbyReason | undefined): result is StandbyReason =>
  result !== undefined && 'why' in result;
