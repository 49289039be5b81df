// The leader role: handles proposals, responses and ticks.

import { assert } from '@robustmq/stdx/assert';
import { becomeFollower } from './follower.js';
import { allMembers, changeMembership, isJoint, isVoter, type RefusedChange } from './membership.js';
import { encodeMembershipChange } from './membership-codec.js';
import { Progress } from './progress.js';
import { quorumReached, quorumVote } from './quorum/joint.js';
import type { Leader, RaftState } from './raft-state.js';
import { ReadIndexQueue, type ReadPace, type ReadRequest } from './read-index-queue.js';
import { advanceCommit, appendOwn, isActive, sendHeartbeats } from './replicate.js';
import type {
  AppendResponse,
  HeartbeatResponse,
  LogIndex,
  Membership,
  MembershipChange,
  NodeId,
  Term,
} from './types.js';

export type ProposeOutcome =
  | { readonly outcome: 'appended'; readonly firstIndex: LogIndex; readonly term: Term }
  /** Nothing was appended. */
  | { readonly outcome: 'overloaded' | 'transferring' };

export type MembershipProposal = ProposeOutcome | RefusedChange;

export type TransferOutcome =
  | { readonly outcome: 'started' }
  | { readonly outcome: 'refused'; readonly reason: string };

const NO_PAYLOAD = Buffer.alloc(0);

export function becomeLeader(state: RaftState): void {
  state.restartElectionTimer();
  const firstIndex = state.log.lastIndex + 1;
  const leader: Leader = {
    kind: 'leader',
    peers: new Map(),
    reads: new ReadIndexQueue(state.config.readsMax),
    firstIndex,
    // Accept no membership change until this term's first (empty) entry is applied. There are two reasons:
    //   - A membership change from an earlier leader may still be unapplied.
    //   - Adding or removing a single voter is safe only after the leader has committed an entry in its own term.
    pendingMembershipIndex: firstIndex,
    uncommittedBytes: 0,
    transfer: undefined,
  };
  state.role = leader;
  trackMembers(state, leader);
  // Peers count as inactive until they respond, so that no snapshot is sent to a dead peer.
  for (const progress of leader.peers.values()) progress.lastActiveTick = Number.NEGATIVE_INFINITY;
  appendOwn(state, leader, { kind: 'empty', payloads: [NO_PAYLOAD] });
}

export function propose(state: RaftState, leader: Leader, payloads: readonly Buffer[]): ProposeOutcome {
  if (leader.transfer) return { outcome: 'transferring' };
  let bytes = leader.uncommittedBytes;
  for (const payload of payloads) bytes += payload.length;
  // Accept a batch of any size if nothing is uncommitted. Otherwise a large batch could never be accepted.
  if (leader.uncommittedBytes > 0 && bytes > state.config.uncommittedBytesMax) return { outcome: 'overloaded' };
  const firstIndex = appendOwn(state, leader, { kind: 'command', payloads });
  return { outcome: 'appended', firstIndex, term: state.term };
}

export function proposeMembership(state: RaftState, leader: Leader, change: MembershipChange): MembershipProposal {
  if (leader.transfer) return { outcome: 'transferring' };
  if (leader.pendingMembershipIndex > state.log.appliedIndex) {
    return { outcome: 'not-yet', reason: 'an earlier change, or the first entry of this term, is not applied yet' };
  }
  const checked = changeMembership(state.membership, change);
  if (checked.outcome !== 'changed') return checked;
  return appendMembership(state, leader, change);
}

function appendMembership(state: RaftState, leader: Leader, change: MembershipChange): ProposeOutcome {
  const firstIndex = appendOwn(state, leader, { kind: 'membership', payloads: [encodeMembershipChange(change)] });
  leader.pendingMembershipIndex = firstIndex;
  return { outcome: 'appended', firstIndex, term: state.term };
}

/** Updates the leader after entries were applied. `before` is the previous membership. */
export function afterApplied(state: RaftState, leader: Leader, before: Membership): void {
  const { membership, log } = state;
  if (membership !== before) {
    // A removed or demoted leader steps down.
    if (!isVoter(membership, state.id)) {
      becomeFollower(state, state.term, undefined);
      return;
    }
    trackMembers(state, leader);
    if (leader.transfer && !isVoter(membership, leader.transfer.to)) leader.transfer = undefined;
    // The new quorum may already have replicated entries that the old quorum had not.
    if (advanceCommit(state, leader)) afterCommit(state, leader);
    confirmReads(state, leader);
  }
  if (membership.autoLeave && isJoint(membership) && leader.pendingMembershipIndex <= log.appliedIndex) {
    appendMembership(state, leader, { kind: 'leave' });
  }
}

export function leaderTick(state: RaftState, leader: Leader): void {
  state.electionElapsed++;
  if (state.electionElapsed >= state.config.electionTicks) {
    state.electionElapsed = 0;
    if (!state.isVotingSuspended && !hasActiveQuorum(state, leader)) {
      becomeFollower(state, state.term, undefined);
      return;
    }
  }
  if (leader.transfer && ++leader.transfer.elapsed >= state.config.electionTicks) leader.transfer = undefined;
  // Heartbeats are aligned to the node's tick count, so that all groups of a node send them in the same frame.
  if (state.ticks % heartbeatTicks(state, leader) === 0) sendHeartbeats(state, leader);
}

/** Returns the current heartbeat interval. It is longer if there are no lost appends that a heartbeat could reveal. */
export function heartbeatTicks({ config, log }: RaftState, { peers }: Leader): number {
  for (const { match } of peers.values()) if (match < log.lastIndex) return config.heartbeatTicks;
  return config.idleHeartbeatTicks ?? config.heartbeatTicks;
}

export function handleAppendResponse(state: RaftState, leader: Leader, response: AppendResponse): void {
  const progress = leader.peers.get(response.from);
  if (!progress) return; // the peer was removed
  progress.lastActiveTick = state.ticks;
  const { outcome } = response;
  if (outcome.result === 'rejected') {
    // Skip whole terms on both sides. For example, given the terms of entries 1 to 9:
    //   leader    1 1 1 4 4 5 5 6 6   sends the entries after entry 7, which has term 5
    //   follower  1 1 1 4 4 4 4       rejects them and hints at entry 7, its last entry with a term <= 5
    // The leader's last entry with a term <= 4 is entry 5, so the next append starts at entry 6.
    const { hint } = outcome;
    const agree = hint.term > 0 ? state.log.lastAtOrBelow(hint.index, hint.term).index : hint.index;
    progress.reject(outcome.rejectedIndex, agree + 1);
    return;
  }
  const advanced = progress.accept(outcome.matchIndex);
  // The peer has reached the start of our log, so replication can resume. It does not matter which snapshot brought the
  // peer there.
  if (progress.state.kind === 'snapshot' && progress.match >= state.log.base.index) progress.becomeReplicate();
  if (progress.state.kind === 'replicate' && progress.next > state.log.lastIndex) progress.caughtUp();
  if (advanced && advanceCommit(state, leader)) afterCommit(state, leader);
  if (leader.transfer?.to === response.from) sendTimeoutNowWhenCaughtUp(state, leader);
}

export function handleHeartbeatResponse(state: RaftState, leader: Leader, response: HeartbeatResponse): void {
  const progress = leader.peers.get(response.from);
  if (!progress) return;
  progress.markActive(state.ticks);
  // Send another append if earlier appends may have been lost, or if the peer is still in the probe state.
  progress.probeDue = progress.match < state.log.lastIndex || progress.state.kind === 'probe';
  progress.readToken = Math.max(progress.readToken, response.readToken);
  confirmReads(state, leader);
}

/** Handles a completed write to the leader's own disk. */
export function handleOwnWrite(state: RaftState, leader: Leader): void {
  if (advanceCommit(state, leader)) afterCommit(state, leader);
}

/**
 * Handles a read request from this node or a follower. If `pace` is `with heartbeats`, the read waits for the next
 * scheduled heartbeats to confirm it.
 */
export function handleRead(state: RaftState, leader: Leader, request: ReadRequest, pace: ReadPace): void {
  const { log } = state;
  if (leader.reads.isFull) {
    respondToRead(state, request, undefined);
  } else if (log.commitIndex < leader.firstIndex) {
    leader.reads.hold(request);
  } else {
    leader.reads.add(request, log.commitIndex);
    if (pace === 'at once') requestConfirmation(state, leader);
    else confirmReads(state, leader); // a single-node leader confirms immediately
  }
}

export function transferTo(state: RaftState, leader: Leader, to: NodeId): TransferOutcome {
  if (to === state.id) return { outcome: 'refused', reason: 'this node is already the leader' };
  if (!state.membership.voters.includes(to)) return { outcome: 'refused', reason: `node ${to} is not a voter` };
  if (leader.transfer?.to !== to) leader.transfer = { to, elapsed: 0 };
  sendTimeoutNowWhenCaughtUp(state, leader);
  return { outcome: 'started' };
}

/** Returns the active, eligible voter with the highest match index. */
export function bestSuccessor(
  state: RaftState,
  leader: Leader,
  isEligible: (peer: NodeId) => boolean,
): NodeId | undefined {
  let best: { readonly peer: NodeId; readonly match: LogIndex } | undefined;
  for (const [peer, progress] of leader.peers) {
    if (!isActive(state, progress) || !state.membership.voters.includes(peer) || !isEligible(peer)) continue;
    if (!best || progress.match > best.match) best = { peer, match: progress.match };
  }
  return best?.peer;
}

function sendTimeoutNowWhenCaughtUp(state: RaftState, leader: Leader): void {
  const { transfer } = leader;
  if (!transfer || leader.peers.get(transfer.to)?.match !== state.log.lastIndex) return;
  state.send({ type: 'timeout-now', from: state.id, to: transfer.to, term: state.term });
}

function afterCommit(state: RaftState, leader: Leader): void {
  const { commitIndex } = state.log;
  if (commitIndex < leader.firstIndex) return;
  if (leader.reads.release(commitIndex)) requestConfirmation(state, leader);
}

/** Sends heartbeats with the latest read token. A single-node leader confirms the reads immediately. */
function requestConfirmation(state: RaftState, leader: Leader): void {
  if (leader.reads.tokenToConfirm === 0) return;
  confirmReads(state, leader);
  if (leader.reads.tokenToConfirm > 0) sendHeartbeats(state, leader);
}

function confirmReads(state: RaftState, leader: Leader): void {
  const confirmed = quorumReached(state.membership, (voter) =>
    voter === state.id ? Number.POSITIVE_INFINITY : (leader.peers.get(voter)?.readToken ?? 0),
  );
  for (const read of leader.reads.confirmThrough(confirmed)) respondToRead(state, read, read.index);
}

function respondToRead(state: RaftState, request: ReadRequest, index: LogIndex | undefined): void {
  const { from, requestId } = request;
  if (from === state.id) {
    state.reads.push({ requestId, index });
  } else {
    state.send({
      type: 'read-index-response',
      from: state.id,
      to: from,
      term: state.term,
      requestId,
      readIndex: index,
    });
  }
}

function hasActiveQuorum(state: RaftState, leader: Leader): boolean {
  const active = new Map<NodeId, boolean>([[state.id, true]]);
  for (const [peer, progress] of leader.peers) active.set(peer, isActive(state, progress));
  return quorumVote(state.membership, active) === 'won';
}

/** Rebuilds the peer map in id order, preserving the progress of remaining members. */
function trackMembers(state: RaftState, leader: Leader): void {
  const peers = new Map<NodeId, Progress>();
  for (const node of allMembers(state.membership)) {
    if (node === state.id) continue;
    peers.set(node, leader.peers.get(node) ?? newProgress(state));
  }
  leader.peers = peers;
  assert(leader.uncommittedBytes >= 0, 'the uncommitted size is not negative');
}

function newProgress(state: RaftState): Progress {
  const progress = new Progress(state.log.lastIndex + 1, state.config.inflight);
  // A new member counts as active, so that it has time to respond.
  progress.lastActiveTick = state.ticks;
  return progress;
}
