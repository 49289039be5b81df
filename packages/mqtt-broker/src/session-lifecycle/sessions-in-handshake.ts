import type { Session } from '../session/session.js';
import type { SessionState } from '../session/session-log-entry.js';
import { stateOf } from './unreleased-packets.js';

/**
 * Durable sessions that may have packets of QoS 2 under way. A snapshot of the session log asks all of them in one
 * turn, and of 100,000 sessions few are among them.
 */
export class SessionsInHandshake {
  readonly #sessions = new Set<Session>();

  /** A packet of QoS 2 begins its way or goes on, in either direction. */
  begin(session: Session): void {
    if (session.durable !== undefined) this.#sessions.add(session);
  }

  /** Sessions that may have QoS 2 packets under way. More sessions may be added while a caller iterates. */
  *sessions(): Generator<Session> {
    for (const session of this.#sessions)
      if (session.state === 'open') yield session;
      else this.#sessions.delete(session);
  }

  /** The QoS 2 packets under way in all sessions at this very moment. */
  *states(): Generator<SessionState> {
    for (const session of this.sessions()) {
      const state = stateOf(session);
      if (state !== undefined) yield state;
      else if (!session.hasIncoming) this.#sessions.delete(session); // what is being stored has no place yet
    }
  }
}
