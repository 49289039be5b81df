import { BufferSlabAllocator, MAPPED_BLOCK_BYTES } from '@robustmq/stdx/buffer-slab-allocator';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { Watermark } from '@robustmq/stdx/watermark';
import { type Attempt, afterAmbiguousWrite, isTurnedAway, retrying } from '../client/retry.js';
import type { AccessOptions, ProposedCommand, StateAccess } from '../client/state-access-interface.js';
import type { Bypass } from '../driver/member-bypass.js';
import type { Replication } from '../driver/raft-group-interface.js';
import { MetaError } from '../errors.js';
import { type CommandResult, everyOperation, type RequestIdentity } from '../state/command.js';
import { encodeCommand, stampCommand } from '../state/command-codec.js';
import { type MetaState, tryDecodeCommand } from '../state/kv-state-machine.js';
import type { LeaseId, LeaseRecord } from '../state/record-codec.js';
import { leaseNotFound } from '../state/transaction.js';
import type { WatchHub } from '../state/watch-hub.js';
import type { MetaStateMachine } from '../storage/persistent-state-machine.js';
import { CommandTimestamps } from './command-timestamps.js';
import { LeaseDeadlines } from './lease-deadlines.js';

/** The interval for checking whether the disk filled up or stalled while waiting for a write. */
const SPACE_CHECK_MS = 250;

/** How long to wait for the former leader after a leader change. If it is still up, it responds within this time. */
const FORMER_LEADER_MS = 250;

/** An arena for proposed commands. Like the log, it is freed in FIFO order. */
const proposed = new BufferSlabAllocator(MAPPED_BLOCK_BYTES);

/** A pending call to the leader. */
interface PendingLeaderCall {
  readonly leader: number;
  readonly abandon: (error: MetaError) => void;
}

/** Records calls for the node's metrics. */
export interface CallMetrics {
  proposed(outcome: 'applied' | 'rejected' | 'failed', tookMs: number): void;
  readConfirmed(tookMs: number): void;
  leaderChanged(): void;
}

/** A follower's client for the leader. Errors are MetaErrors, with NOT_LEADER if the target is not the leader. */
export interface LeaderCalls {
  propose(leader: number, command: Buffer, timeoutMs: number): Promise<CommandResult>;
  keepLeaseAlive(leader: number, id: LeaseId): Promise<{ readonly ttlMs: number }>;
  leaseRemaining(leader: number, id: LeaseId): Promise<{ readonly remainingMs: number }>;
}

/** With a longer heartbeat interval, a lease check that waits for the heartbeats could be mistaken for a stall. */
const HEARTBEAT_MS_MAX = 150;

export interface ReplicatedStateAccessDeps {
  readonly replication: Replication<CommandResult>;
  readonly machine: MetaStateMachine;
  readonly leader: LeaderCalls;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  /** The timeout for a call including retries. */
  readonly requestTimeoutMs: number;
  readonly heartbeatMs: number;
  readonly metrics?: CallMetrics;
}

/**
 * Access to the replicated state. Writes are proposed locally on the leader and forwarded to it otherwise. Reads wait
 * for a read barrier, and the leader tracks lease deadlines.
 *
 * A write is acknowledged only after it is applied locally, so clients read their own writes. While the disk is full,
 * the local state stalls, and linearizable reads are rejected until it catches up. Lease grants and renewals are
 * rejected too, so that a node that misses changes does not appear healthy. The same applies during a bypass.
 */
export class ReplicatedStateAccess implements StateAccess {
  readonly #deps: ReplicatedStateAccessDeps;
  readonly #leases: LeaseDeadlines;
  readonly #revision: Watermark;
  readonly #time: CommandTimestamps;
  readonly #unsubscribe: readonly (() => void)[];
  readonly #leaderCalls = new Set<PendingLeaderCall>();
  #leaving: Timer | undefined;

  constructor(deps: ReplicatedStateAccessDeps) {
    this.#deps = deps;
    const { machine, replication, clock, heartbeatMs } = deps;
    this.#revision = new Watermark(machine.state.versions.revision);
    this.#time = new CommandTimestamps(clock);
    this.#leases = new LeaseDeadlines({
      clock,
      expire: (lease, term) => this.#expire(lease, term),
      confirm: async ({ isUrgent }) => {
        const mayWait = !isUrgent && heartbeatMs <= HEARTBEAT_MS_MAX;
        await replication.readBarrier({ pace: mayWait ? 'with heartbeats' : 'at once' });
        // Keep-alives may have been waiting for the same heartbeat response. Let them renew their leases before any
        // lease is expired.
        await new Promise<void>((resolve) => clock.setImmediate(resolve));
      },
      onStall: (standstillMs, leases) =>
        deps.logger.warn(
          { standstillMs: Math.round(standstillMs), leases },
          'lease renewals were stalled; the affected leases were reset to their full TTL',
        ),
    });
    this.#unsubscribe = [
      machine.onApplied((results) => this.#applied(results)),
      replication.onLeadership((leadership) => {
        deps.metrics?.leaderChanged();
        if (leadership.role === 'leader') this.#leases.lead(leadership.term, machine.state.leases.all());
        else this.#leases.follow();
        this.#leaving?.cancel();
        this.#leaving = clock.setTimer(FORMER_LEADER_MS, () => this.#abandonFormerLeaders());
      }),
    ];
  }

  get state(): MetaState {
    return this.#deps.machine.state;
  }

  get watches(): WatchHub {
    return this.#deps.machine.watches;
  }

  get bypass(): Bypass {
    return this.#deps.replication.bypass;
  }

  propose(command: ProposedCommand, options: AccessOptions = {}): Promise<CommandResult> {
    return this.#measured(this.#propose(command, options));
  }

  submit(command: Buffer, timeoutMs: number): Promise<CommandResult> {
    return this.#measured(this.#attempt(command, timeoutMs));
  }

  async #measured(proposed: Promise<CommandResult>): Promise<CommandResult> {
    const { clock, metrics } = this.#deps;
    const startedMs = clock.now();
    try {
      const result = await proposed;
      metrics?.proposed(result.kind === 'rejected' ? 'rejected' : 'applied', clock.now() - startedMs);
      return result;
    } catch (error) {
      metrics?.proposed('failed', clock.now() - startedMs);
      throw error;
    }
  }

  /** Proposes a local or forwarded command. Rejects with NOT_LEADER unless this node is the leader. */
  proposeHere(command: Buffer, timeoutMs?: number): Promise<CommandResult> {
    const { replication } = this.#deps;
    const own = proposed.copy(command);
    stampCommand(own, this.#time.next(this.state.timeMs));
    const timeout = timeoutMs === undefined ? {} : { timeoutMs };
    // Decode the command only if disk space is low.
    if (replication.space === 'enough') return replication.propose(own, timeout);
    return replication.propose(own, { effect: effectOn(own), ...timeout });
  }

  async readBarrier(options: AccessOptions = {}): Promise<void> {
    const { replication, clock, metrics } = this.#deps;
    const startedMs = clock.now();
    await this.#retrying(anyTransient, options, ({ remainingMs }) =>
      replication.readBarrier({ timeoutMs: remainingMs }),
    );
    metrics?.readConfirmed(clock.now() - startedMs);
  }

  keepLeaseAlive(id: LeaseId, options: AccessOptions = {}): Promise<{ readonly ttlMs: number }> {
    return this.#retrying(anyTransient, options, async ({ remainingMs }) => {
      const leader = this.#otherLeader();
      if (leader === undefined) return this.keepLeaseAliveHere(id, remainingMs);
      await this.#checkNotStalled(remainingMs);
      return this.#untilLeaderChange(leader, this.#deps.leader.keepLeaseAlive(leader, id));
    });
  }

  async keepLeaseAliveHere(id: LeaseId, timeoutMs?: number): Promise<{ readonly ttlMs: number }> {
    // The renewal is valid only if leadership is confirmed after the request. Wait for the scheduled heartbeats to
    // confirm it. Nodes renew several leases constantly, so extra heartbeats for renewals would outnumber the regular
    // ones.
    await this.#deps.replication.readBarrier({
      pace: 'with heartbeats',
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    });
    const kept = this.#leases.keepAlive(id);
    if (kept.outcome === 'not-leading') throw notLeading();
    if (kept.outcome === 'not-found') throw noLease(id);
    return { ttlMs: kept.ttlMs };
  }

  leaseRemaining(id: LeaseId, options: AccessOptions = {}): Promise<{ readonly remainingMs: number }> {
    return this.#retrying(anyTransient, options, ({ remainingMs }) => {
      const leader = this.#otherLeader();
      return leader === undefined
        ? this.leaseRemainingHere(id, remainingMs)
        : this.#untilLeaderChange(leader, this.#deps.leader.leaseRemaining(leader, id));
    });
  }

  async leaseRemainingHere(id: LeaseId, timeoutMs?: number): Promise<{ readonly remainingMs: number }> {
    await this.#deps.replication.readBarrier(timeoutMs === undefined ? {} : { timeoutMs });
    const remainingMs = this.#leases.remainingMs(id);
    if (remainingMs !== undefined) return { remainingMs };
    throw this.state.leases.get(id) ? notLeading() : noLease(id);
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#leaving?.cancel();
    this.#leases.follow();
    this.#revision.fail(new MetaError('CLOSED', 'The metadata service was closed.'));
  }

  #propose({ body, identity }: ProposedCommand, options: AccessOptions): Promise<CommandResult> {
    const isRetryable = (error: MetaError) =>
      error.next !== 'never' &&
      !(error.next === 'unknown' && isTurnedAway(error)) &&
      error !== this.bypass.refusal &&
      error.code !== 'NO_SPACE' && // needs an operator, so a retry would not help
      (error.next !== 'unknown' || identity !== undefined); // a request with an identity is idempotent
    let mayBeApplied = false;
    return this.#retrying(isRetryable, options, ({ ambiguous, remainingMs }) => {
      mayBeApplied = ambiguous > 0;
      const attempt = identity && repeated(identity, ambiguous);
      const command = encodeCommand({ timeMs: 0, identity: attempt, body });
      if (body.kind !== 'grant-lease') return this.#attempt(command, remainingMs);
      return this.#checkNotStalled(remainingMs).then(() => this.#attempt(command, remainingMs));
    }).catch((error: unknown) => {
      throw mayBeApplied && !options.signal?.aborted ? afterAmbiguousWrite(error) : error;
    });
  }

  async #attempt(command: Buffer, timeoutMs: number): Promise<CommandResult> {
    const leader = this.#otherLeader();
    if (leader === undefined) return this.proposeHere(command, timeoutMs);
    const result = await this.#untilLeaderChange(leader, this.#deps.leader.propose(leader, command, timeoutMs));
    if ('revision' in result)
      await this.#caughtUp(result.revision, timeoutMs).catch((error: unknown) => {
        throw afterAmbiguousWrite(error);
      });
    return result;
  }

  /** Rejects with UNAVAILABLE and `next: 'elsewhere'` during a bypass, or if the disk is full and the state lags. */
  async #checkNotStalled(timeoutMs: number): Promise<void> {
    const { replication } = this.#deps;
    if (replication.isFull || this.bypass.refusal) await replication.readBarrier({ timeoutMs });
  }

  /**
   * Settles like the leader's response, or rejects with OUTCOME_UNKNOWN after a leader change. Otherwise a call to a
   * silently failed machine would wait until the connection times out.
   */
  #untilLeaderChange<T>(leader: number, answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const targetLeader: PendingLeaderCall = { leader, abandon: reject };
      this.#leaderCalls.add(targetLeader);
      answer.then(
        (answered) => {
          this.#leaderCalls.delete(targetLeader);
          resolve(answered);
        },
        (error: unknown) => {
          this.#leaderCalls.delete(targetLeader);
          reject(error);
        },
      );
    });
  }

  #abandonFormerLeaders(): void {
    this.#leaving = undefined;
    const { leader } = this.#deps.replication.status();
    if (leader === undefined) return; // runs again when a leader is elected
    for (const { leader: targetLeader, abandon } of this.#leaderCalls) {
      const message = `Node ${targetLeader} did not respond before it lost leadership; the leader is now node ${leader}.`;
      if (targetLeader !== leader) abandon(new MetaError('OUTCOME_UNKNOWN', message));
    }
  }

  #retrying<T>(
    isRetryable: (error: MetaError) => boolean,
    { signal }: AccessOptions,
    call: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const { clock, prng, requestTimeoutMs } = this.#deps;
    return retrying({ clock, prng, timeoutMs: requestTimeoutMs, signal, isRetryable }, call).catch(leaderless);
  }

  /**
   * Returns the remote leader. Returns undefined if this node is the leader or knows none; the call is then handled
   * locally.
   */
  #otherLeader(): number | undefined {
    const { leader, nodeId: node } = this.#deps.replication.status();
    return leader === node ? undefined : leader;
  }

  /** Waits until the acknowledged revision is applied locally. The write is committed even if this wait times out. */
  async #caughtUp(revision: number, timeoutMs: number): Promise<void> {
    const { clock, replication } = this.#deps;
    const untilMs = clock.now() + timeoutMs;
    while (this.#revision.value < revision && !replication.isFull && !this.bypass.refusal) {
      const leftMs = untilMs - clock.now();
      if (leftMs <= 0)
        throw new MetaError('DEADLINE', 'The change was committed, but this node did not apply it before the timeout.');
      await this.#reaches(revision, Math.min(leftMs, SPACE_CHECK_MS));
    }
  }

  /** Resolves when the revision is applied locally, or the timeout expires. */
  async #reaches(revision: number, withinMs: number): Promise<void> {
    const late = new AbortController();
    const timer = this.#deps.clock.setTimer(withinMs, () => late.abort(late));
    try {
      await this.#revision.reaches(revision, { signal: late.signal });
    } catch (reason) {
      if (reason !== late) throw reason;
    } finally {
      timer.cancel();
    }
  }

  #applied(results: readonly CommandResult[]): void {
    const { leases, versions } = this.state;
    for (const result of results) {
      if (result.kind === 'lease-revoked') this.#leases.removed(result.id);
      if (result.kind !== 'lease-granted') continue;
      const lease = leases.get(result.id);
      if (lease) this.#leases.granted(lease);
    }
    if (versions.revision > this.#revision.value) this.#revision.raise(versions.revision);
  }

  async #expire({ id, grantIndex }: LeaseRecord, term: number): Promise<void> {
    const { replication, logger } = this.#deps;
    const body = { kind: 'expire-lease', id, grantIndex } as const;
    const command = encodeCommand({ timeMs: this.#time.next(this.state.timeMs), identity: undefined, body });
    try {
      await replication.propose(command, { onlyInTerm: term, effect: 'frees' });
    } catch (error) {
      logger.debug({ lease: id, term, err: error }, 'a lease expired, but the expiry proposal was not accepted');
    }
  }
}

/**
 * Returns whether a command needs space. As in etcd, puts and lease grants do, and all other commands may use the
 * reserve.
 */
function effectOn(command: Buffer): 'grows' | 'frees' {
  const decoded = tryDecodeCommand(command);
  if ('code' in decoded) return 'grows';
  const { body } = decoded;
  if (body.kind === 'grant-lease') return 'grows';
  if (body.kind !== 'transact') return 'frees';
  for (const { op } of everyOperation(body)) if (op === 'put') return 'grows';
  return 'frees';
}

/** Returns the identity for a retry. A client registration keeps attempt 0. */
function repeated(identity: RequestIdentity, ambiguous: number): RequestIdentity {
  return identity.attempt === 0 ? identity : { ...identity, attempt: identity.attempt + ambiguous };
}

/**
 * Returns whether a retry on this node may succeed. If only another member can serve the call, the caller must retry
 * there.
 */
function anyTransient(error: MetaError): boolean {
  return error.next !== 'never' && !(error.code === 'UNAVAILABLE' && error.next === 'elsewhere');
}

/** Converts NOT_LEADER to UNAVAILABLE, because forwarding is invisible to this node's callers. */
function leaderless(error: unknown): never {
  if (!(error instanceof MetaError) || error.code !== 'NOT_LEADER') throw error;
  const next = error.next === 'unknown' ? 'unknown' : 'later';
  throw new MetaError('UNAVAILABLE', `No leader was found within the time limit. ${error.message}`, {
    next,
    cause: error,
  });
}

function notLeading(): MetaError {
  return new MetaError('NOT_LEADER', 'This node is not the leader. Send the request to the leader.');
}

function noLease(id: LeaseId): MetaError {
  return new MetaError('LEASE_NOT_FOUND', leaseNotFound(id).message);
}
