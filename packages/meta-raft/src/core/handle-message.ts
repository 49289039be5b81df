// Checks a message's term, then dispatches the message according to this node's role.

import {
  campaign,
  handleVoteRequest,
  handleVoteResponse,
  hasActiveLeader,
  mayCampaign,
  sendVoteResponse,
} from './candidate.js';
import {
  acceptLeader,
  becomeFollower,
  handleAppend,
  handleHeartbeat,
  handleReadIndexResponse,
  handleSnapshot,
} from './follower.js';
import * as leading from './leader.js';
import type { RaftState } from './raft-state.js';
import type { Message } from './types.js';

export function handleMessage(state: RaftState, message: Message): void {
  if (state.isVotingSuspended && isVoteRequest(message)) return;
  if (message.term > state.term) {
    if (!admitsHigherTerm(state, message)) return;
  } else if (message.term < state.term) {
    respondToStaleTerm(state, message);
    return;
  }
  dispatch(state, message);
}

function isVoteRequest({ type }: Message): boolean {
  return type === 'vote-request' || type === 'pre-vote-request';
}

/** Advances to the message's term if required. Returns false if the message must be ignored. */
function admitsHigherTerm(state: RaftState, message: Message): boolean {
  switch (message.type) {
    case 'pre-vote-request':
    case 'vote-request':
      // A partitioned or removed node must not depose an active leader (thesis §4.2.3).
      if (message.reason === 'election' && hasActiveLeader(state)) return false;
      // A pre-vote refers to a future term, so it does not advance ours.
      if (message.type === 'vote-request') becomeFollower(state, message.term, undefined);
      return true;
    case 'pre-vote-response':
      if (message.verdict === 'rejected') becomeFollower(state, message.term, undefined);
      return true;
    case 'append-request':
    case 'heartbeat':
    case 'install-snapshot':
      becomeFollower(state, message.term, message.from);
      return true;
    default:
      becomeFollower(state, message.term, undefined);
      return true;
  }
}

function respondToStaleTerm(state: RaftState, message: Message): void {
  switch (message.type) {
    case 'append-request':
    case 'heartbeat':
      // Respond with the current term, so that a replaced leader steps down. With pre-vote enabled, a leader that
      // returns from a partition may not learn the new term in any other way.
      state.sendWhenDurable({
        type: 'append-response',
        from: state.id,
        to: message.from,
        term: state.term,
        outcome: { result: 'rejected', rejectedIndex: 0, hint: { index: 0, term: 0 } },
      });
      return;
    case 'pre-vote-request':
      sendVoteResponse(state, message, 'rejected');
      return;
    default:
  }
}

function dispatch(state: RaftState, message: Message): void {
  const { role } = state;
  switch (message.type) {
    case 'vote-request':
    case 'pre-vote-request':
      handleVoteRequest(state, message);
      return;
    case 'vote-response':
    case 'pre-vote-response':
      if (role.kind === 'candidate' || role.kind === 'pre-candidate') handleVoteResponse(state, role, message);
      return;
    case 'append-request':
      acceptLeader(state, message.from);
      handleAppend(state, message);
      return;
    case 'heartbeat':
      acceptLeader(state, message.from);
      handleHeartbeat(state, message);
      return;
    case 'install-snapshot':
      acceptLeader(state, message.from);
      handleSnapshot(state, message);
      return;
    case 'append-response':
      if (role.kind === 'leader') leading.handleAppendResponse(state, role, message);
      return;
    case 'heartbeat-response':
      if (role.kind === 'leader') leading.handleHeartbeatResponse(state, role, message);
      return;
    case 'read-index-request':
      if (role.kind === 'leader')
        leading.handleRead(state, role, { from: message.from, requestId: message.requestId }, 'at once');
      return;
    case 'read-index-response':
      handleReadIndexResponse(state, message);
      return;
    case 'timeout-now':
      if (role.kind === 'follower' && mayCampaign(state)) campaign(state, 'transfer');
      return;
  }
}
