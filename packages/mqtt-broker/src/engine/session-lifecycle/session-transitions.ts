// The phases of a session, and the decisions between them: whether a session continues, ends or goes to a peer.
// session-lifecycle.ts carries these decisions out.
//
//   new          Created by the factory, and not in the registry yet.
//   connecting   A CONNECT has the session and waits until its ownership is confirmed, which must precede CONNACK.
//   connected    The session has a connection. `Session.link` is set in this phase only.
//   offline      This broker owns the session. The will delay and the expiry interval are timed in this phase.
//   migrating    The session is being handed over to a peer.
//   unconfirmed  This broker has the session in memory, but a peer may own it. The owner is whichever broker can write
//                the record.
//   ending       The session has expired, but its will is not stored or its record is not deleted yet. The expiry timer
//                then retries the deletion. This broker does not resume the session. A peer may still find the record
//                and adopt the session, with all queued messages.
//   ended        The session is deleted, or released to a peer.

import type { ProtocolVersion } from '../../protocol/packets.js';
import type { SessionPhase } from '../../sessions/state/session.js';
import { isFenced, isTransient } from '../../sessions/state/session-record-writer.js';
import type { DetachReason } from '../contract/engine-contract.js';

/** All legal changes of phase. Each also stops the session's timers. */
export const TRANSITIONS = {
  /** The session was loaded at startup. */
  restore: { from: ['new'], to: 'offline' },
  /** The session comes from a peer, or from a stopped broker. */
  receive: { from: ['new'], to: 'unconfirmed' },
  /** A CONNECT creates or resumes the session. */
  connect: { from: ['new', 'offline', 'unconfirmed'], to: 'connecting' },
  /** The CONNECT succeeds. */
  admit: { from: ['connecting'], to: 'connected' },
  /** The connection closes or is taken over. */
  disconnect: { from: ['connected'], to: 'offline' },
  /** The client has connected to a peer. */
  handOver: { from: ['offline', 'unconfirmed'], to: 'migrating' },
  /** The record names this broker: after a claim, a failed CONNECT or a failed handover. */
  own: { from: ['unconfirmed', 'connecting', 'migrating'], to: 'offline' },
  /** A CONNECT or a handover has failed, and the record may name a peer. */
  doubt: { from: ['connecting', 'migrating'], to: 'unconfirmed' },
  /** The expiry interval has passed, or is 0. Repeated until the session can be deleted. */
  expire: { from: ['offline', 'ending'], to: 'ending' },
  /** The session has expired, a new one replaces it, or its first CONNECT has failed. Its stored state is deleted. */
  delete: { from: ['ending', 'offline', 'unconfirmed', 'connecting'], to: 'ended' },
  /** A peer owns the session. Its stored state remains. */
  release: { from: ['migrating', 'offline', 'unconfirmed', 'ending'], to: 'ended' },
} satisfies Record<string, { readonly from: readonly SessionPhase[]; readonly to: SessionPhase }>;

export type Transition = keyof typeof TRANSITIONS;

/** What a client has learned of its session when its connection ends. */
export type Acknowledged =
  /** The connection has created the session, and the client has had no CONNACK. */
  | 'nothing'
  /** The client has had no CONNACK, but knows the session from an earlier connection. */
  | 'earlier-connection'
  /** The client has had CONNACK. */
  | 'connection';

export interface EndedConnection {
  readonly acknowledged: Acknowledged;
  readonly version: ProtocolVersion;
  readonly reason: DetachReason;
  /** Whether the session is empty, and its first SUBSCRIBE is unanswered. */
  readonly awaitsFirstSuback: boolean;
}

export interface AfterDisconnect {
  /** With `keep`, the session lasts for its expiry interval. */
  readonly session: 'keep' | 'end';
  readonly will: 'keep' | 'discard';
}

export function afterDisconnect({
  acknowledged,
  version,
  reason,
  awaitsFirstSuback,
}: EndedConnection): AfterDisconnect {
  // Otherwise the next CONNACK would have Session Present set, and the client would assume that its previous session
  // still exists. [MQTT-3.2.2-4] resume-or-discard.ts handles the same case after a crash.
  if (acknowledged === 'nothing') return { session: 'end', will: 'discard' };
  const isUnaccepted = acknowledged === 'earlier-connection' && version !== 5; // MQTT3 §3.1.2.5
  const isWithdrawn = reason.kind === 'disconnect' && !reason.keepsWill; // [MQTT-3.14.4-3]
  // After Session Present, a client would also assume that its unanswered SUBSCRIBE has taken effect.
  return { session: awaitsFirstSuback ? 'end' : 'keep', will: isUnaccepted || isWithdrawn ? 'discard' : 'keep' };
}

/** Why the record was written or deleted. */
export type RecordChange =
  /** To fence a peer that was sent the session, but has not confirmed it. */
  | 'take-back'
  /** To become the owner of an `unconfirmed` session. */
  | 'claim'
  /** To delete a session that has expired. */
  | 'expire'
  /** To delete a session that a new one replaces. */
  | 'discard';

export type AfterFailure =
  /** The session stays in memory with its messages, because the record may still name this broker. */
  | 'keep'
  /** The session is forgotten, and its stored state remains for its owner. */
  | 'release'
  /** The session is deleted, although its record could not be. */
  | 'erase';

export function afterFailedChange(change: RecordChange, error: unknown): AfterFailure {
  if (isTransient(error)) return 'keep';
  // An expiring session is released too, but by the writer's notification, once its caller has freed the client lock.
  if (isFenced(error)) return change === 'expire' ? 'keep' : 'release';
  // No retry can succeed, for example because the record is unreadable.
  switch (change) {
    case 'take-back':
      return 'keep'; // a claim follows
    case 'claim':
      return 'release';
    case 'expire':
    case 'discard':
      return 'erase';
  }
}
