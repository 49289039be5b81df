// Tracks proposals from submission to result.
//
// Every proposal is settled by one of: its entry's result, another entry at its index, loss of leadership, a failure,
// its deadline or its abort signal. This class limits the number of proposals, and the core limits their size.

import type { Raft } from '../core/raft.js';
import type { CommittedSlice } from '../core/ready.js';
import type { Entry, LogIndex, Membership, MembershipChange, NodeId, Term } from '../core/types.js';
import { MetaError } from '../errors.js';
import type { PendingCall } from './pending-call.js';

export interface QueuedProposal<Result> {
  readonly payload: Buffer;
  readonly onlyInTerm: Term | undefined;
  readonly call: AppendedCall<Result>;
}

/** A call that waits for a command's result, or for the membership after a change. */
export type AppendedCall<Result> = PendingCall<Result | Membership>;

export interface RequestedChange<Result> {
  readonly change: MembershipChange;
  /** The membership on which the change is based. The change is rejected if the membership differs. */
  readonly basis: Membership | undefined;
  readonly call: AppendedCall<Result>;
}

interface AppendedProposal<Result> {
  readonly term: Term;
  readonly call: AppendedCall<Result>;
}

export class PendingProposals<Result> {
  readonly #max: number;
  #queued: QueuedProposal<Result>[] = [];
  /** Membership changes to submit in the next turn. */
  #changes: RequestedChange<Result>[] = [];
  readonly #appended = new Map<LogIndex, AppendedProposal<Result>>();
  /** The term in which this node was leader at the last observe(). */
  #leadingTerm: Term | undefined;

  constructor(max: number) {
    this.#max = max;
  }

  get waiting(): number {
    return this.#queued.length + this.#changes.length + this.#appended.size;
  }

  enqueue(proposal: QueuedProposal<Result>): void {
    if (this.waiting >= this.#max) {
      const message = `${this.#max} proposals are already pending; nothing was done. Send fewer at a time, or retry later.`;
      proposal.call.reject(new MetaError('OVERLOADED', message));
      return;
    }
    this.#queued.push(proposal);
  }

  requestChange(change: RequestedChange<Result>): void {
    this.#changes.push(change);
  }

  /** Submits the queued proposals to the core in batches. Each batch is replicated as a unit. */
  submitTo(raft: Raft, batchBytesMax: number): void {
    for (const change of this.#changes.splice(0)) this.#submitMembership(raft, change);
    if (this.#queued.length === 0) return;
    const queued = this.#queued;
    this.#queued = [];
    let batch: QueuedProposal<Result>[] = [];
    let bytes = 0;
    for (const proposal of queued) {
      if (proposal.call.isSettled) continue;
      if (proposal.onlyInTerm !== undefined && proposal.onlyInTerm !== raft.term) {
        proposal.call.reject(notLeader(raft.leader));
        continue;
      }
      batch.push(proposal);
      bytes += proposal.payload.length;
      if (bytes < batchBytesMax) continue;
      this.#submitBatch(raft, batch);
      batch = [];
      bytes = 0;
    }
    if (batch.length > 0) this.#submitBatch(raft, batch);
  }

  /** Settles the proposals of an applied slice. `results` has one element per command. */
  applied(slice: CommittedSlice, results: readonly Result[]): void {
    let next = 0;
    for (const entry of slice.entries) {
      // The state machine returns one result per command.
      const result = entry.kind === 'command' ? (results[next++] as Result) : slice.membership;
      const proposal = this.#appended.get(entry.index);
      if (!proposal) continue;
      this.#appended.delete(entry.index);
      settle(proposal, entry, result);
    }
  }

  /** Rejects the appended proposals if this node lost leadership or the term changed. */
  observe({ role, term }: Pick<Raft, 'role' | 'term'>): void {
    const before = this.#leadingTerm;
    this.#leadingTerm = role.kind === 'leader' ? term : undefined;
    if (before !== undefined && before !== this.#leadingTerm) this.#leadershipLost(before);
  }

  expire(nowMs: number): void {
    for (const [index, proposal] of this.#appended) {
      if (proposal.call.expire(nowMs, 'the command was committed')) this.#appended.delete(index);
    }
    for (const proposal of this.#queued) proposal.call.expire(nowMs, 'the command was accepted');
  }

  /** Rejects all proposals. Queued ones had no effect, but appended ones may have been replicated. */
  fail(error: MetaError): void {
    const unknown =
      error.next === 'unknown'
        ? error
        : new MetaError('OUTCOME_UNKNOWN', `The change may still be applied: ${error.message}`, { cause: error });
    for (const proposal of [...this.#queued, ...this.#changes]) proposal.call.reject(error);
    for (const proposal of this.#appended.values()) proposal.call.reject(unknown);
    this.#queued = [];
    this.#changes = [];
    this.#appended.clear();
  }

  /** Rejects the proposals up to `term`. The next leader determines whether their entries survive. */
  #leadershipLost(term: Term): void {
    for (const [index, proposal] of this.#appended) {
      if (proposal.term > term) continue;
      this.#appended.delete(index);
      const message = 'This node lost its leadership before the outcome was known; the change may still be applied.';
      proposal.call.reject(new MetaError('OUTCOME_UNKNOWN', message));
    }
  }

  #submitMembership(raft: Raft, { change, basis, call }: RequestedChange<Result>): void {
    if (basis && basis !== raft.membership) {
      call.reject(concurrentChange('a concurrent change was applied first'));
      return;
    }
    const outcome = raft.proposeMembership(change);
    if (outcome.outcome === 'appended') {
      this.#appended.set(outcome.firstIndex, { term: outcome.term, call });
    } else if (outcome.outcome === 'illegal') {
      call.reject(new MetaError('INVALID', `The membership was not changed: ${outcome.reason}.`));
    } else if (outcome.outcome === 'not-yet') {
      call.reject(concurrentChange(outcome.reason));
    } else {
      call.reject(refusal(outcome));
    }
  }

  #submitBatch(raft: Raft, batch: readonly QueuedProposal<Result>[]): void {
    const outcome = raft.propose(batch.map((proposal) => proposal.payload));
    if (outcome.outcome !== 'appended') {
      const error = refusal(outcome);
      for (const proposal of batch) proposal.call.reject(error);
      return;
    }
    const { firstIndex, term } = outcome;
    for (const [i, proposal] of batch.entries()) this.#appended.set(firstIndex + i, { term, call: proposal.call });
  }
}

/** Returns the retryable error for a change that conflicts with another change. */
function concurrentChange(reason: string): MetaError {
  const message = `The members of the cluster are being changed: ${reason}. Nothing was done; try again in a moment.`;
  return new MetaError('UNAVAILABLE', message);
}

export function notLeader(leader: NodeId | undefined): MetaError {
  const where = leader === undefined ? 'No leader is known now' : `The leader is node ${leader}`;
  return new MetaError('NOT_LEADER', `This node is not the leader of the group; nothing was done. ${where}.`);
}

type Refusal = Exclude<ReturnType<Raft['propose']>, { readonly outcome: 'appended' }>;

function refusal(refused: Refusal): MetaError {
  switch (refused.outcome) {
    case 'overloaded':
      return new MetaError('OVERLOADED', 'Too many proposals are uncommitted; nothing was done. Retry later.');
    case 'transferring':
      return new MetaError('UNAVAILABLE', 'A leadership transfer is in progress; nothing was done. Retry in a moment.');
    case 'not-leader':
      return notLeader(refused.leader);
  }
}

function settle<Result>(proposal: AppendedProposal<Result>, entry: Entry, result: Result | Membership): void {
  // An entry with the same index but another term is a different entry.
  if (proposal.term === entry.term) {
    proposal.call.resolve(result);
  } else {
    const message = 'Another leader replaced the command before it was committed; nothing was done. Retry it.';
    proposal.call.reject(new MetaError('UNAVAILABLE', message));
  }
}
