// The Raft state machine for one group on one node.
//
// It is deterministic and synchronous: it has no clock, no randomness of its own and no I/O. Its inputs are messages,
// ticks, proposals and completions. Its output is a Ready (ready.ts lists the driver's obligations). The roles are in
// follower.ts, candidate.ts and leader.ts, and handle-message.ts routes messages to them.
//
// Sources: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended Version)" (Raft §n);
// Ongaro's thesis (thesis §n). The split into core and driver, and asynchronous storage, follow etcd-io/raft.

import { assert } from '@robustmq/stdx/assert';
import type { Prng } from '@robustmq/stdx/prng';
import { handleOwnVote, mayCampaign, preCampaign } from './candidate.js';
import { checkConfig, type RaftConfig } from './config.js';
import { becomeFollower } from './follower.js';
import { handleMessage } from './handle-message.js';
import * as leading from './leader.js';
import { changeMembership } from './membership.js';
import { decodeMembershipChange } from './membership-codec.js';
import { RaftLog, type RestoredLog } from './raft-log.js';
import { RaftState, type Role } from './raft-state.js';
import type { ReadPace } from './read-index-queue.js';
import type { CommittedSlice, Ready, StorageWrite } from './ready.js';
import { isActive, peersCatchUpFrom, sendAppends } from './replicate.js';
import type {
  Entry,
  HardState,
  LogIndex,
  LogPosition,
  Membership,
  MembershipChange,
  Message,
  NodeId,
  Term,
} from './types.js';
import { UnstableWriteTracker } from './unstable-write-tracker.js';

export interface RaftOptions {
  readonly id: NodeId;
  readonly config: RaftConfig;
  readonly prng: Prng;
  readonly log: RestoredLog;
  readonly hardState: HardState;
  /** The membership as of the applied index. */
  readonly membership: Membership | undefined;
}

export type NotLeader = { readonly outcome: 'not-leader'; readonly leader: NodeId | undefined };

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: Role['kind'];
  readonly term: Term;
  readonly votedFor: NodeId | undefined;
  readonly leader: NodeId | undefined;
  readonly membership: Membership;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly firstIndex: LogIndex;
  readonly lastLog: LogPosition;
}

export class Raft {
  readonly #state: RaftState;
  readonly #log: RaftLog;
  readonly #writes: UnstableWriteTracker;
  #applying: CommittedSlice | undefined;

  constructor(options: RaftOptions) {
    const { id, prng, log, hardState, membership } = options;
    this.#log = new RaftLog(log);
    const { term, votedFor } = hardState;
    assert(term >= this.#log.last.term, 'an entry is never of a later term than the one written with it');
    this.#state = new RaftState({
      id,
      config: checkConfig(options.config),
      prng,
      log: this.#log,
      term,
      votedFor,
      membership,
    });
    this.#writes = new UnstableWriteTracker(this.#state, hardState);
  }

  get status(): RaftStatus {
    const { id, role, term, votedFor, leader, membership } = this.#state;
    const { commitIndex, appliedIndex, firstIndex, last } = this.#log;
    return {
      id,
      role: role.kind,
      term,
      votedFor,
      leader,
      membership,
      commitIndex,
      appliedIndex,
      firstIndex,
      lastLog: last,
    };
  }

  get role(): Readonly<Role> {
    return this.#state.role;
  }

  get term(): Term {
    return this.#state.term;
  }

  get leader(): NodeId | undefined {
    return this.#state.leader;
  }

  /** The members of the group as of the applied index. */
  get membership(): Membership {
    return this.#state.membership;
  }

  get log(): Pick<
    RaftLog,
    | 'commitIndex'
    | 'appliedIndex'
    | 'lastIndex'
    | 'firstIndex'
    | 'bytes'
    | 'termAt'
    | 'entryAt'
    | 'base'
    | 'last'
    | 'committed'
  > {
    return this.#log;
  }

  /** Advances time by one tick. Missed ticks count as one, so that a stalled process does not depose its leader. */
  tick(): void {
    this.#state.ticks++;
    const { role } = this.#state;
    if (role.kind === 'leader') {
      leading.leaderTick(this.#state, role);
      return;
    }
    this.#state.electionElapsed++;
    if (this.#state.electionElapsed < this.#state.electionTimeout) return;
    if (mayCampaign(this.#state)) preCampaign(this.#state);
    else this.forgetLeader(); // otherwise a learner or removed node would report a stale leader forever
  }

  /**
   * The number of upcoming ticks that send nothing and start no election. A follower reports at most half of the
   * election timeout, so that a stall of all nodes, which delivers these ticks at once, does not depose the leader.
   */
  get quietTicks(): number {
    const { role, ticks, config, electionElapsed, electionTimeout } = this.#state;
    if (config.idleHeartbeatTicks === undefined) return 0;
    if (role.kind !== 'leader')
      return Math.max(0, Math.min(electionTimeout - electionElapsed - 1, config.idleHeartbeatTicks + 1));
    const interval = leading.heartbeatTicks(this.#state, role);
    return Math.min(interval - (ticks % interval), config.electionTicks - electionElapsed) - 1;
  }

  /** Campaigns immediately, starting with a pre-vote. A sole voter becomes leader as soon as its vote is durable. */
  campaign(): void {
    if (mayCampaign(this.#state)) preCampaign(this.#state);
  }

  /**
   * Suspends or resumes this node's part in elections. The driver suspends voting while votes cannot be persisted. That
   * happens if the local disk is full or, on a leader, if the disks of a quorum are full.
   *
   * A suspended node neither sends nor handles vote requests, because an election could raise its term above the term
   * of a live leader. A suspended leader stays leader even without a quorum, because no successor could be elected.
   */
  setVoting(voting: 'open' | 'suspended'): void {
    this.#state.isVotingSuspended = voting === 'suspended';
  }

  /**
   * Moves on to the term after `term`, which makes the leader of `term` step down. This node does not vote in the new
   * term, because it may have voted in it before.
   */
  endTerm(term: Term): void {
    becomeFollower(this.#state, term + 1, undefined);
    this.#state.voteFor(this.#state.id);
  }

  step(message: Message): void {
    assert(message.to === this.#state.id, 'a message is addressed to this node', message.to);
    handleMessage(this.#state, message);
  }

  propose(payloads: readonly Buffer[]): leading.ProposeOutcome | NotLeader {
    assert(payloads.length > 0, 'a proposal is not empty');
    const { role } = this.#state;
    return role.kind === 'leader' ? leading.propose(this.#state, role, payloads) : this.#notLeader();
  }

  proposeMembership(change: MembershipChange): leading.MembershipProposal | NotLeader {
    const { role } = this.#state;
    return role.kind === 'leader' ? leading.proposeMembership(this.#state, role, change) : this.#notLeader();
  }

  /**
   * Requests a read index for a linearizable read. The result arrives in a Ready. A request to a remote leader can be
   * lost, so the caller must retry. `pace` applies only on the leader; a follower forwards the request immediately.
   */
  readIndex(requestId: number, pace: ReadPace = 'at once'): void {
    const { role, id, leader, term } = this.#state;
    if (role.kind === 'leader') {
      leading.handleRead(this.#state, role, { from: id, requestId }, pace);
    } else if (leader === undefined) {
      this.#state.reads.push({ requestId, index: undefined });
    } else {
      this.#state.send({ type: 'read-index-request', from: id, to: leader, term, requestId });
    }
  }

  transferLeadership(to: NodeId): leading.TransferOutcome {
    const { role } = this.#state;
    if (role.kind !== 'leader') return { outcome: 'refused', reason: 'this node is not the leader' };
    return leading.transferTo(this.#state, role, to);
  }

  /** The voter that could take over soonest. Undefined if this node is not the leader or no other voter is active. */
  get successor(): NodeId | undefined {
    return this.successorAmong(() => true);
  }

  successorAmong(isEligible: (peer: NodeId) => boolean): NodeId | undefined {
    const { role } = this.#state;
    return role.kind === 'leader' ? leading.bestSuccessor(this.#state, role, isEligible) : undefined;
  }

  /**
   * Forgets a leader that is known to be down, for example because it refused a connection. This node can then grant
   * pre-votes without waiting for the election timeout.
   */
  forgetLeader(): void {
    const { role } = this.#state;
    if (role.kind === 'follower') role.leader = undefined;
  }

  /**
   * Handles a broken connection. If the peer was the leader, it is probably down, so this node campaigns within a few
   * ticks instead of an election timeout. If only the connection failed, nodes that still reach the leader reject the
   * pre-vote.
   */
  peerDisconnected(peer: NodeId): void {
    this.peerUnreachable(peer);
    const { role } = this.#state;
    if (role.kind !== 'follower' || role.leader !== peer) return;
    this.forgetLeader();
    this.#state.campaignSoon();
  }

  /** Returns the peer's match index, or undefined if this node is not the leader. */
  matchOf(peer: NodeId): LogIndex | undefined {
    const { role } = this.#state;
    return role.kind === 'leader' ? role.peers.get(peer)?.match : undefined;
  }

  /**
   * The lowest Progress.catchesUpFrom of all peers that can still catch up from the log. Infinity if there is no such
   * peer, or if this node is not the leader.
   */
  get membersCatchUpFrom(): LogIndex {
    const { role } = this.#state;
    return role.kind === 'leader' ? peersCatchUpFrom(this.#state, role) : Number.POSITIVE_INFINITY;
  }

  /** Returns whether this node is the leader and the peer responded within the last election timeout. */
  isPeerActive(peer: NodeId): boolean {
    const { role } = this.#state;
    const progress = role.kind === 'leader' ? role.peers.get(peer) : undefined;
    return progress !== undefined && isActive(this.#state, progress);
  }

  /** Records that messages to the peer may have been lost. */
  peerUnreachable(peer: NodeId): void {
    const { role } = this.#state;
    const progress = role.kind === 'leader' ? role.peers.get(peer) : undefined;
    if (progress?.state.kind === 'replicate') progress.becomeProbe();
  }

  snapshotEnded(peer: NodeId, outcome: 'installed' | 'failed'): void {
    const { role, ticks } = this.#state;
    if (role.kind === 'leader') role.peers.get(peer)?.snapshotEnded(outcome, ticks);
  }

  /** Whether messages are queued for the next Ready. */
  get hasMessages(): boolean {
    return this.#state.messages.length > 0;
  }

  /** Returns the pending work, or undefined if there is none. */
  ready(): Ready | undefined {
    const { role } = this.#state;
    if (role.kind === 'leader') sendAppends(this.#state, role);
    const write = this.#writes.take();
    const committed = this.#takeCommitted();
    const { messages, reads } = this.#state;
    if (!write && !committed && messages.length === 0 && reads.length === 0) return undefined;
    this.#state.messages = [];
    this.#state.reads = [];
    return { messages, write, committed, reads };
  }

  /** Records that the oldest outstanding write is durable. The messages that depended on it are in the next Ready. */
  written(write: StorageWrite): void {
    if (write.snapshot) {
      assert(!this.#applying, 'a snapshot is installed when nothing is being applied');
      this.#log.snapshotInstalled(write.snapshot);
    }
    this.#writes.written(write);
    // Ignore a write from an earlier term, because its entries may since have been replaced and restored:
    //   write 1  entry 5 of term 2     is now durable
    //   write 2  entry 5 of term 3     replaces it on disk
    //   write 3  entry 5 of term 2     from a leader of term 4 that never saw the entry of term 3
    // The log now equals write 1, but a crash before write 3 would lose the entry. Only a write from the current term
    // proves that the current log is durable.
    if (write.term !== this.#state.term) return;
    this.#log.durableTo(write.last);
    const { role } = this.#state;
    if (role.kind === 'leader') leading.handleOwnWrite(this.#state, role);
    else if (role.kind === 'candidate' && write.hardState?.votedFor === this.#state.id)
      handleOwnVote(this.#state, role);
  }

  /** Records that the slice is applied. Its membership changes take effect now. */
  applied(slice: CommittedSlice): void {
    assert(slice === this.#applying, 'the applied slice is the outstanding one');
    this.#applying = undefined;
    this.#log.appliedTo(slice.entries.at(-1)?.index ?? 0);
    // A pending snapshot has already set a newer membership.
    if (this.#log.pendingSnapshot) return;
    const before = this.#state.membership;
    this.#state.membership = slice.membership;
    const { role } = this.#state;
    if (role.kind === 'leader') leading.afterApplied(this.#state, role, before);
  }

  /** See RaftLog.compact(). */
  compact(index: LogIndex): LogPosition | undefined {
    return this.#log.compact(index);
  }

  #notLeader(): NotLeader {
    return { outcome: 'not-leader', leader: this.#state.leader };
  }

  #takeCommitted(): CommittedSlice | undefined {
    const entries = this.#log.takeCommitted(this.#state.config.applyBytesMax);
    if (entries.length === 0) return undefined;
    this.#applying = { entries, membership: entries.reduce(applyMembership, this.#state.membership) };
    return this.#applying;
  }
}

function applyMembership(membership: Membership, entry: Entry): Membership {
  if (entry.kind !== 'membership') return membership;
  const change = decodeMembershipChange(entry.payload);
  if (!change) return membership;
  const outcome = changeMembership(membership, change);
  return outcome.outcome === 'changed' ? outcome.membership : membership;
}
