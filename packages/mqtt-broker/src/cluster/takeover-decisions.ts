// The decisions of a session takeover: which CONNECT wins, how long a peer is awaited, and whose copy of the session
// continues. session-takeover.ts has the protocol and its invariants, and carries these decisions out.

import type { MqttError } from '../protocol/errors.js';

/**
 * Timeout for a peer's reply. An old connection closes within milliseconds, and its appends complete within a second.
 */
export const REPLY_MS_MAX = 10_000;

/** The position of a CONNECT in the cluster-wide order of CONNECTs. */
export interface ConnectTicket {
  number: number;
  /** The arrival time of the CONNECT, on the monotonic clock. */
  readonly sinceMs: number;
}

/** The ticket of the CONNECT that obtained a session. */
export interface SessionTicket extends ConnectTicket {
  /** Whether its socket is still open. */
  readonly isOpen?: boolean;
}

/** A CONNECT on the peer that asks for the session. */
interface PeerConnect {
  readonly broker: number;
  readonly ticket: number;
  /** Whether the client has closed its socket. */
  readonly isClosed: boolean;
}

/** The CONNECTs with the same client id on this broker. */
interface LocalConnects {
  readonly broker: number;
  /** The ticket of the newest one that is in progress. */
  readonly pending: number | undefined;
  /** The one that obtained the session. */
  readonly admitted: SessionTicket | undefined;
}

export type Precedence =
  /** The peer's CONNECT may have the session. */
  | { readonly is: 'granted' }
  /** A later CONNECT is in progress here, or the peer's client has closed its socket and has another one here. */
  | { readonly is: 'denied' }
  /** The session's connection has a higher ticket. That may be clock skew, so the peer gets the ticket and its age. */
  | { readonly is: 'outdated'; readonly by: SessionTicket };

export function precedenceOf(asker: PeerConnect, { broker, pending, admitted }: LocalConnects): Precedence {
  if (asker.isClosed && (pending !== undefined || admitted?.isOpen === true)) return { is: 'denied' };
  if (pending !== undefined && (pending > asker.ticket || (pending === asker.ticket && broker > asker.broker)))
    return { is: 'denied' };
  if (admitted !== undefined && admitted.number > asker.ticket) return { is: 'outdated', by: admitted };
  return { is: 'granted' };
}

export interface AwaitedPeer {
  /** `replying`: a reply is arriving, which takes long for a large session. */
  readonly contact: 'replying' | 'reachable' | 'unreachable';
  readonly waitedMs: number;
  /** Whether the CONNECT still has time to wait for an unreachable owner. */
  readonly awaitsOwner: boolean;
  /** Whether a later CONNECT on another peer waits for this one. That peer may be able to reach the owner. */
  readonly blocksPeer: boolean;
}

/** Decides whether a query that has no reply yet goes on. */
export function waitFor({
  contact,
  waitedMs,
  awaitsOwner,
  blocksPeer,
}: AwaitedPeer): 'wait' | 'wait-if-owner' | 'stop' {
  if (contact === 'replying') return 'wait';
  if (waitedMs >= REPLY_MS_MAX) return 'stop';
  if (contact === 'reachable') return 'wait';
  return awaitsOwner && !blocksPeer ? 'wait-if-owner' : 'stop';
}

/** A peer's reply that carries the session. */
export interface Offer {
  readonly is: 'session';
  readonly session: { readonly record: { readonly epoch: number } };
}

/** The other final replies. `silent` stands for a missing one. */
export type NoOffer =
  | { readonly is: 'later' | 'forbidden' | 'silent' }
  | { readonly is: 'unadopted'; readonly error: MqttError }
  | { readonly is: 'none'; readonly ends: readonly number[] };

export type Choice<O extends Offer> =
  /** The CONNECT fails for this reply, and every offer is returned. */
  | { readonly is: 'refused'; readonly by: NoOffer; readonly offers: readonly O[] }
  /** No peer has offered a session. */
  | { readonly is: 'none' }
  | { readonly is: 'offered'; readonly newest: O; readonly older: readonly O[] };

/** A refusal that a retry cannot overcome comes first, so that the client gets its reason. */
const REFUSALS: readonly NoOffer['is'][] = ['forbidden', 'unadopted', 'later'];

export function choose<O extends Offer>(replies: readonly (O | NoOffer)[]): Choice<O> {
  const offers = replies.filter((reply): reply is O => reply.is === 'session');
  for (const refusal of REFUSALS) {
    const by = replies.find((reply): reply is NoOffer => reply.is === refusal);
    if (by !== undefined) return { is: 'refused', by, offers };
  }
  // After a partition, two brokers may have the session. The one with the most recent connection wins.
  const [newest, ...older] = offers.sort((a, b) => b.session.record.epoch - a.session.record.epoch);
  return newest === undefined ? { is: 'none' } : { is: 'offered', newest, older };
}
