import type { Session } from '../../sessions/state/session.js';
import type { SessionState } from '../../sessions/state/session-log-entry.js';
import { stateOf } from './unreleased-packets.js';

/**
 * Tracks the persistent sessions that may have QoS 2 packets in flight. A session log snapshot is taken synchronously,
 * so it visits only these sessions. They are usually a small fraction of all sessions.
 */
export class Qos2SessionTracker {
  readonly #sessions = new Set<Session>();

  /** Called when a QoS 2 handshake starts or advances, in either direction. */
  begin(session: Session): void {
    if (session.durable !== undefined) this.add(session);
  }

  /** Tracks even a clean session, so that its inbound packets are counted. It is in no snapshot. */
  add(session: Session): void {
    this.#sessions.add(session);
  }

  /** Yields the sessions that may have QoS 2 packets in flight. Sessions may be added during iteration. */
  *sessions(): Generator<Session> {
    for (const session of this.#sessions)
      if (session.phase !== 'ended') yield session;
      else this.#sessions.delete(session);
  }

  /** Yields the current QoS 2 state of each session. */
  *states(): Generator<SessionState> {
    for (const session of this.sessions()) {
      const state = stateOf(session);
      if (state !== undefined) yield state;
      else if (!session.hasIncoming) this.#sessions.delete(session); // a packet being stored has no position yet
    }
  }
}
