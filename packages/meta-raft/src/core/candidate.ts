// Leader election: requesting, counting and granting votes (Raft §5.2, §5.4.1; pre-votes: thesis §9.6).

import { assert, unreachable } from '@robustmq/stdx/assert';
import { becomeFollower } from './follower.js';
import { becomeLeader } from './leader.js';
import { isVoter } from './membership.js';
import { quorumVote } from './quorum/joint.js';
import type { Candidate, PreCandidate, RaftState } from './raft-state.js';
import type { LogPosition, VoteRequest, VoteResponse } from './types.js';

/**
 * Returns whether this node may campaign. Learners, removed nodes and nodes with a pending snapshot could not lead if
 * they won.
 */
export function mayCampaign(state: RaftState): boolean {
  const { log, membership, isVotingSuspended } = state;
  if (isVotingSuspended || state.role.kind === 'leader' || !isVoter(membership, state.id) || log.pendingSnapshot)
    return false;
  // With a committed but unapplied membership change, the node would campaign in an outdated voter set.
  return !log.hasMembershipBetween(log.appliedIndex, log.commitIndex);
}

/** Starts a pre-vote, which checks that this node could win before a new term disrupts the cluster. */
export function preCampaign(state: RaftState): void {
  const votes = new Map([[state.id, true]]);
  state.role = { kind: 'pre-candidate', votes };
  state.restartElectionTimer();
  if (quorumVote(state.membership, votes) === 'won') campaign(state, 'election');
  else requestVotes(state, 'pre-vote-request', 'election');
}

/**
 * Starts a new term and requests votes. For a `transfer`, voters must not reject the request because they have an
 * active leader.
 */
export function campaign(state: RaftState, reason: 'election' | 'transfer'): void {
  assert(state.role.kind !== 'leader', 'a leader does not campaign');
  state.enterTerm(state.term + 1);
  state.voteFor(state.id);
  // The node's own vote counts only once it is durable (handleOwnVote). Otherwise the node could crash and vote again
  // in the same term.
  state.role = { kind: 'candidate', votes: new Map() };
  state.restartElectionTimer();
  requestVotes(state, 'vote-request', reason);
}

export function handleOwnVote(state: RaftState, candidate: Candidate): void {
  candidate.votes.set(state.id, true);
  count(state, candidate);
}

export function handleVoteResponse(state: RaftState, role: PreCandidate | Candidate, response: VoteResponse): void {
  if (learnCommit(state, response.committed) && !mayCampaign(state)) {
    // A membership change turned out to be committed, so the campaign used an outdated voter set.
    becomeFollower(state, state.term, undefined);
    return;
  }
  const expected = role.kind === 'candidate' ? 'vote-response' : 'pre-vote-response';
  if (response.type !== expected || role.votes.has(response.from)) return;
  // A pre-vote is granted for a specific term. Ignore grants from earlier rounds.
  const granted = response.verdict === 'granted';
  if (granted && role.kind === 'pre-candidate' && response.term !== state.term + 1) return;
  role.votes.set(response.from, granted);
  count(state, role);
}

/** Adopts a peer's commit index if the logs match at that position. Returns whether the commit index advanced. */
function learnCommit(state: RaftState, committed: LogPosition): boolean {
  const { log } = state;
  if (committed.index <= log.commitIndex || !log.contains(committed)) return false;
  log.commitTo(committed.index);
  return true;
}

function count(state: RaftState, role: PreCandidate | Candidate): void {
  const result = quorumVote(state.membership, role.votes);
  switch (result) {
    case 'pending':
      return;
    case 'lost':
      becomeFollower(state, state.term, undefined);
      return;
    case 'won':
      if (role.kind === 'pre-candidate') campaign(state, 'election');
      else becomeLeader(state);
      return;
    default:
      unreachable(result);
  }
}

function requestVotes(state: RaftState, type: VoteRequest['type'], reason: VoteRequest['reason']): void {
  const term = type === 'pre-vote-request' ? state.term + 1 : state.term;
  const voters = [...new Set([...state.membership.voters, ...state.membership.votersOutgoing])].sort((a, b) => a - b);
  for (const to of voters) {
    if (to === state.id) continue;
    state.send({ type, from: state.id, to, term, lastLog: state.log.last, reason });
  }
}

/**
 * Handles a vote request from the current or a later term. Learners respond too: a learner may not yet know that it was
 * promoted, and the group may need its vote to elect a leader.
 */
export function handleVoteRequest(state: RaftState, request: VoteRequest): void {
  const isPreVote = request.type === 'pre-vote-request';
  const free =
    state.votedFor === request.from ||
    (state.votedFor === undefined && state.leader === undefined) ||
    (isPreVote && request.term > state.term);
  const granted = free && state.log.isUpToDate(request.lastLog);
  if (granted && !isPreVote) {
    state.restartElectionTimer();
    state.voteFor(request.from);
  }
  sendVoteResponse(state, request, granted ? 'granted' : 'rejected');
}

/** Sends the vote response. A rejection carries this node's term, so that a stale candidate learns the current term. */
export function sendVoteResponse(state: RaftState, request: VoteRequest, verdict: VoteResponse['verdict']): void {
  state.sendWhenDurable({
    type: request.type === 'pre-vote-request' ? 'pre-vote-response' : 'vote-response',
    from: state.id,
    to: request.from,
    term: verdict === 'granted' ? request.term : state.term,
    verdict,
    committed: state.log.committed,
  });
}

/** Returns whether the leader was active within the last election timeout. If so, this node supports no election. */
export function hasActiveLeader(state: RaftState): boolean {
  return state.leader !== undefined && state.electionElapsed < state.config.electionTicks;
}
