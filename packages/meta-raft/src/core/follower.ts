// The follower role: handles the leader's messages, and the transition from any role to follower.

import { assert } from '@robustmq/stdx/assert';
import { isMember } from './membership.js';
import type { RaftState } from './raft-state.js';
import type {
  AppendOutcome,
  AppendRequest,
  Heartbeat,
  InstallSnapshot,
  NodeId,
  ReadIndexResponse,
  SnapshotMetadata,
  Term,
} from './types.js';

export function becomeFollower(state: RaftState, term: Term, leader: NodeId | undefined): void {
  const { role } = state;
  state.enterTerm(term);
  state.restartElectionTimer();
  if (role.kind === 'leader') {
    // Fail local reads, which would otherwise wait forever. Remote readers notice the new term.
    for (const read of role.reads.drain()) {
      if (read.from === state.id) state.reads.push({ requestId: read.requestId, index: undefined });
    }
  }
  state.role = { kind: 'follower', leader };
}

/** Records the sender as leader of this term. A term has at most one leader (election safety, Raft §5.2). */
export function acceptLeader(state: RaftState, leader: NodeId): void {
  const { role } = state;
  assert(role.kind !== 'leader', 'a term has one leader');
  if (role.kind === 'follower') {
    assert(role.leader === undefined || role.leader === leader, 'a term has one leader');
    role.leader = leader;
    state.electionElapsed = 0;
    // Restore the normal election timeout if a disconnect shortened it. The short timeout can expire between two
    // heartbeats, and a learner forgets its leader whenever the timeout expires.
    state.electionTimeout = Math.max(state.electionTimeout, state.config.electionTicks);
  } else {
    becomeFollower(state, state.term, leader);
  }
}

export function handleAppend(state: RaftState, request: AppendRequest): void {
  const outcome = mergeEntries(state, request);
  if (request.answer === 'spared' && outcome.result === 'accepted') return;
  state.sendWhenDurable({ type: 'append-response', from: state.id, to: request.from, term: state.term, outcome });
}

function mergeEntries(state: RaftState, request: AppendRequest): AppendOutcome {
  const { log } = state;
  const { previous, entries } = request;
  // The request is stale. Up to the commit index, this log already matches the log of any leader.
  if (previous.index < log.commitIndex) return { result: 'accepted', matchIndex: log.commitIndex };
  if (!log.contains(previous)) {
    const hint = log.lastAtOrBelow(previous.index, previous.term);
    return { result: 'rejected', rejectedIndex: previous.index, hint };
  }
  log.merge(previous, entries);
  // Commit only what this request verified, because later entries may come from another leader.
  const verified = previous.index + entries.length;
  log.commitTo(Math.min(request.commitIndex, verified));
  return { result: 'accepted', matchIndex: verified };
}

export function handleHeartbeat(state: RaftState, heartbeat: Heartbeat): void {
  // The leader never sends a commit index above this node's match index. If the log is shorter than that, it has lost
  // acknowledged entries.
  state.log.commitTo(heartbeat.commitIndex);
  state.send({
    type: 'heartbeat-response',
    from: state.id,
    to: heartbeat.from,
    term: state.term,
    readToken: heartbeat.readToken,
  });
}

export function handleSnapshot(state: RaftState, message: InstallSnapshot): void {
  const matchIndex = restore(state, message.snapshot) ? state.log.lastIndex : state.log.commitIndex;
  state.sendWhenDurable({
    type: 'append-response',
    from: state.id,
    to: message.from,
    term: state.term,
    outcome: { result: 'accepted', matchIndex },
  });
}

/**
 * Replaces the log with the snapshot. Returns false if the snapshot is ignored, for example because the log covers it.
 */
function restore(state: RaftState, snapshot: SnapshotMetadata): boolean {
  const { log } = state;
  if (snapshot.index <= log.commitIndex) return false;
  if (log.contains(snapshot)) {
    log.commitTo(snapshot.index);
    return false;
  }
  // Ignore a snapshot whose membership excludes this node. It indicates a reused address or id.
  if (!isMember(snapshot.membership, state.id)) return false;
  log.restore(snapshot);
  state.membership = snapshot.membership;
  return true;
}

export function handleReadIndexResponse(state: RaftState, response: ReadIndexResponse): void {
  state.reads.push({ requestId: response.requestId, index: response.readIndex });
}
