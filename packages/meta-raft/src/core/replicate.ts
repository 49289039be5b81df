// Log replication on the leader: sends appends, snapshots and heartbeats, and advances the commit index.

import { assert } from '@robustmq/stdx/assert';
import type { Progress } from './progress.js';
import { quorumReached } from './quorum/joint.js';
import { entryBytes, totalBytes } from './raft-log.js';
import type { Leader, RaftState } from './raft-state.js';
import type { Entry, EntryKind, LogIndex, NodeId } from './types.js';

/**
 * The log is retained for an unresponsive peer for this many election timeouts, which is longer than a restart takes.
 */
const DEAD_AFTER_ELECTIONS = 50;

export interface OwnEntries {
  readonly kind: EntryKind;
  readonly payloads: readonly Buffer[];
}

/**
 * Appends to the leader's log, which is append-only (Raft §5.3). The entries are sent with the next Ready. Returns the
 * first new index.
 */
export function appendOwn(state: RaftState, leader: Leader, own: OwnEntries): LogIndex {
  const firstIndex = state.log.lastIndex + 1;
  const { term } = state;
  const entries = own.payloads.map((payload, i): Entry => ({ index: firstIndex + i, term, kind: own.kind, payload }));
  state.log.append(entries);
  leader.uncommittedBytes += totalBytes(entries);
  return firstIndex;
}

/** Advances the commit index to what a quorum has replicated. Returns whether it advanced. */
export function advanceCommit(state: RaftState, leader: Leader): boolean {
  const { log, id } = state;
  // The leader counts only its durable entries, and only while it is a voter.
  const reached = quorumReached(state.membership, (voter) =>
    voter === id ? log.durableIndex : (leader.peers.get(voter)?.match ?? 0),
  );
  // Only entries of the current term are committed by counting replicas. Earlier entries are committed with them (Raft
  // §5.4.2).
  if (reached <= log.commitIndex || log.termAt(reached) !== state.term) return false;
  for (let index = Math.max(log.commitIndex + 1, leader.firstIndex); index <= reached; index++) {
    const entry = log.entryAt(index);
    assert(entry, 'a newly committed entry is not compacted');
    leader.uncommittedBytes -= entryBytes(entry);
  }
  assert(leader.uncommittedBytes >= 0, 'the uncommitted size is not negative');
  log.commitTo(reached);
  return true;
}

/** Sends each peer as many appends as its window allows. */
export function sendAppends(state: RaftState, leader: Leader): void {
  for (const [peer, progress] of leader.peers) {
    while (sendAppend(state, peer, progress));
  }
}

/** Sends one append. Returns false if there is nothing to send or the peer is paused. */
function sendAppend(state: RaftState, peer: NodeId, progress: Progress): boolean {
  if (progress.isPaused) return false;
  const { log } = state;
  const previousIndex = progress.next - 1;
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === undefined) return sendSnapshot(state, peer, progress);
  const entries = nextEntries(state, progress);
  const announcedCommit = Math.min(log.commitIndex, previousIndex + entries.length);
  if (entries.length === 0 && !progress.probeDue && announcedCommit <= progress.sentCommit) return false;
  state.send({
    type: 'append-request',
    from: state.id,
    to: peer,
    term: state.term,
    previous: { index: previousIndex, term: previousTerm },
    entries,
    commitIndex: log.commitIndex,
    ...(entries.length === 0 && !progress.needsResponse ? { answer: 'spared' as const } : {}),
  });
  progress.sent(entries.length, totalBytes(entries), announcedCommit);
  return entries.length > 0;
}

function nextEntries(state: RaftState, progress: Progress): readonly Entry[] {
  const { log } = state;
  if (progress.next > log.lastIndex) return [];
  if (progress.state.kind === 'replicate' && progress.state.inflights.isFull) return [];
  return log.slice(progress.next, log.lastIndex, state.config.appendBytesMax);
}

function sendSnapshot(state: RaftState, peer: NodeId, progress: Progress): false {
  // Snapshots are large, so send them only to active peers.
  if (!isActive(state, progress)) return false;
  const { log, ticks, config } = state;
  if (!progress.isSnapshotDue(ticks, config.electionTicks)) return false;
  const index = log.appliedIndex;
  const term = log.termAt(index);
  assert(term !== undefined, 'the term of the last applied entry is known');
  state.send({
    type: 'install-snapshot',
    from: state.id,
    to: peer,
    term: state.term,
    snapshot: { index, term, membership: state.membership },
  });
  progress.becomeSnapshot(index);
  return false;
}

/** Returns whether the peer responded within the last election timeout. */
export function isActive({ ticks, config }: RaftState, progress: Progress): boolean {
  return ticks - progress.lastActiveTick <= config.electionTicks;
}

/** Returns the lowest Progress.catchesUpFrom among peers that can still catch up from the log, or Infinity. */
export function peersCatchUpFrom({ log, ticks, config }: RaftState, leader: Leader): LogIndex {
  let from = Number.POSITIVE_INFINITY;
  for (const { next, lastActiveTick, catchesUpFrom } of leader.peers.values()) {
    const isDead = ticks - lastActiveTick > config.electionTicks * DEAD_AFTER_ELECTIONS;
    // A peer that needs compacted entries gets another snapshot anyway.
    if (!isDead && next > log.base.index) from = Math.min(from, catchesUpFrom);
  }
  return from;
}

export function sendHeartbeats(state: RaftState, leader: Leader): void {
  const readToken = leader.reads.tokenToConfirm;
  for (const [peer, progress] of leader.peers) {
    state.send({
      type: 'heartbeat',
      from: state.id,
      to: peer,
      term: state.term,
      commitIndex: Math.min(state.log.commitIndex, progress.match),
      readToken,
    });
  }
}
