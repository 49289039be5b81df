// Decides whether a broker may still write a session's record, after it has lost track of the record's revision. A
// wrong "yes" overwrites the session of a peer, and a wrong "no" abandons a session that no other broker has.

import { type SessionRecord, STANDALONE_EPOCH } from './session-record.js';
import { NO_REVISION } from './session-store.js';

/** A peer that received the session and returned it. It may have written the record meanwhile. */
export interface ReturningPeer {
  readonly broker: number;
  /** The session epoch that the peer received. A record with a higher one shows that it acquired the session again. */
  readonly epoch: number;
}

/** Why the revision of the stored record is not known. */
export type UnknownRevision =
  /** No record has been seen: the first write is unanswered, or the session arrived without a revision. */
  | { readonly is: 'unseen' }
  /** A write over the record with this revision is unanswered. */
  | { readonly is: 'overwriting'; readonly revision: number }
  /** A peer has returned the session, and no record has been seen since. */
  | { readonly is: 'returned'; readonly peer: ReturningPeer }
  /** A peer has returned the session, and a write over the record that it left is unanswered. */
  | { readonly is: 'reclaiming'; readonly peer: ReturningPeer };

/** The revision of the stored record, NO_REVISION if there is none, or why it is not known. */
export type RecordState = number | UnknownRevision;

export const UNSEEN: UnknownRevision = { is: 'unseen' };

/** Returns the state while a write that expects `revision` is unanswered. */
export function whileWriting(state: RecordState, revision: number): UnknownRevision {
  const hasRecord = revision !== NO_REVISION;
  if (typeof state === 'number' || state.is === 'unseen' || state.is === 'overwriting')
    return hasRecord ? { is: 'overwriting', revision } : UNSEEN;
  return { is: hasRecord ? 'reclaiming' : 'returned', peer: state.peer };
}

type Claim = Pick<SessionRecord, 'epoch' | 'holder'>;

export interface Claimant {
  readonly state: UnknownRevision;
  /** The session as this broker has it in memory. */
  readonly record: Claim;
  /** Whether this broker may have deleted the record itself. */
  readonly hasTriedRemoval: boolean;
}

export type Ownership =
  /** The next write may replace this revision, which is NO_REVISION if there is no record. */
  | { readonly is: 'owned'; readonly revision: number }
  /** A peer has acquired the session and ended it. */
  | { readonly is: 'ended' }
  /** A peer or a newer session has the record. */
  | { readonly is: 'taken' };

/** `stored` is the record that has just been read, if there is one. */
export function ownershipOf(
  { state, record, hasTriedRemoval }: Claimant,
  stored: { readonly revision: number; readonly record: Claim } | undefined,
): Ownership {
  if (stored === undefined) {
    const hadRecord = state.is === 'overwriting' || state.is === 'reclaiming';
    return hadRecord && !hasTriedRemoval ? { is: 'ended' } : { is: 'owned', revision: NO_REVISION };
  }
  const owned: Ownership = { is: 'owned', revision: stored.revision };
  const taken: Ownership = { is: 'taken' };
  const { epoch, holder } = stored.record;
  if (epoch > record.epoch) return taken;
  if (!isClustered(record) || holder?.broker === record.holder?.broker) return owned;
  // The record names a peer. Two brokers can choose the same epoch, and then the first write wins.
  if (epoch === record.epoch) return taken;
  switch (state.is) {
    case 'unseen':
      return owned; // the record of an ended session, or of the broker that handed this one over
    case 'overwriting':
      return stored.revision === state.revision ? owned : taken;
    case 'returned':
    case 'reclaiming':
      return holder?.broker === state.peer.broker && epoch <= state.peer.epoch ? owned : taken;
  }
}

/** Returns whether the session is in a cluster, where a peer may have acquired and ended it meanwhile. */
export function isClustered({ holder }: Claim): boolean {
  return holder !== undefined && holder.broker !== STANDALONE_EPOCH;
}
