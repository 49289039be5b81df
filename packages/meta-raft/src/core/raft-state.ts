// One node's Raft state for a group, shared by the role modules. Role-specific state is stored on the role object and
// discarded with it.

import { assert } from '@robustmq/stdx/assert';
import type { Prng } from '@robustmq/stdx/prng';
import type { RaftConfig } from './config.js';
import { NO_MEMBERSHIP } from './membership.js';
import type { Progress } from './progress.js';
import type { RaftLog } from './raft-log.js';
import type { ReadIndexQueue } from './read-index-queue.js';
import type { ReadState } from './ready.js';
import type { LogIndex, Membership, Message, NodeId, Term } from './types.js';

export interface Follower {
  readonly kind: 'follower';
  leader: NodeId | undefined;
}

/** A node in the pre-vote phase, which checks that it could win before it increments the term (thesis §9.6). */
export interface PreCandidate {
  readonly kind: 'pre-candidate';
  readonly votes: Map<NodeId, boolean>;
}

export interface Candidate {
  readonly kind: 'candidate';
  readonly votes: Map<NodeId, boolean>;
}

export interface Leader {
  readonly kind: 'leader';
  /** The progress of each peer, in id order. */
  peers: Map<NodeId, Progress>;
  readonly reads: ReadIndexQueue;
  /** The index of the empty entry that started this leader's term. */
  readonly firstIndex: LogIndex;
  /**
   * An unapplied membership change may exist at or below this index. No further change is accepted until this index is
   * applied.
   */
  pendingMembershipIndex: LogIndex;
  /** The size of this term's uncommitted entries. */
  uncommittedBytes: number;
  transfer: { readonly to: NodeId; elapsed: number } | undefined;
}

export type Role = Follower | PreCandidate | Candidate | Leader;

export interface RaftStateOptions {
  readonly id: NodeId;
  readonly config: RaftConfig;
  readonly prng: Prng;
  readonly log: RaftLog;
  readonly term: Term;
  readonly votedFor: NodeId | undefined;
  readonly membership: Membership | undefined;
}

export class RaftState {
  readonly id: NodeId;
  readonly config: RaftConfig;
  readonly log: RaftLog;
  readonly #prng: Prng;
  #term: Term;
  #votedFor: NodeId | undefined;
  membership: Membership;
  /** See Raft.setVoting(). */
  isVotingSuspended = false;
  role: Role = { kind: 'follower', leader: undefined };
  /** Ticks since startup. */
  ticks = 0;
  /** Ticks since the last leader contact, granted vote or campaign. On a leader, ticks since the last quorum check. */
  electionElapsed = 0;
  electionTimeout = 0;
  /** Messages to send with the next Ready. */
  messages: Message[] = [];
  /** Messages to send once the next write is durable, such as votes and append responses. */
  promises: Message[] = [];
  reads: ReadState[] = [];

  constructor(options: RaftStateOptions) {
    this.id = options.id;
    this.config = options.config;
    this.log = options.log;
    this.#prng = options.prng;
    this.#term = options.term;
    this.#votedFor = options.votedFor;
    this.membership = options.membership ?? NO_MEMBERSHIP;
    this.restartElectionTimer();
  }

  get term(): Term {
    return this.#term;
  }

  get votedFor(): NodeId | undefined {
    return this.#votedFor;
  }

  get leader(): NodeId | undefined {
    if (this.role.kind === 'leader') return this.id;
    return this.role.kind === 'follower' ? this.role.leader : undefined;
  }

  enterTerm(term: Term): void {
    assert(term >= this.#term, 'the term never decreases (Raft §5.2)');
    if (term === this.#term) return;
    this.#term = term;
    this.#votedFor = undefined;
  }

  voteFor(candidate: NodeId): void {
    assert(this.#votedFor === undefined || this.#votedFor === candidate, 'a node has one vote in a term (Raft §5.2)');
    this.#votedFor = candidate;
  }

  /** Picks a new random timeout, so that two nodes do not split the vote repeatedly. */
  restartElectionTimer(): void {
    this.electionElapsed = 0;
    this.electionTimeout = this.config.electionTicks + this.#prng.between(0, this.config.electionTicks - 1);
  }

  /**
   * Shortens the election timeout to a few ticks, with jitter so that nodes do not all campaign at once. Never extends
   * the timeout.
   */
  campaignSoon(): void {
    const ticks = this.#prng.between(1, Math.max(1, Math.floor(this.config.electionTicks / 4)));
    this.electionTimeout = Math.min(this.electionTimeout, this.electionElapsed + ticks);
  }

  send(message: Message): void {
    assert(message.to !== this.id, 'a node sends nothing to itself');
    this.messages.push(message);
  }

  /** Sends the message after the next write is durable. */
  sendWhenDurable(message: Message): void {
    assert(message.to !== this.id, 'a node sends nothing to itself');
    this.promises.push(message);
  }
}
