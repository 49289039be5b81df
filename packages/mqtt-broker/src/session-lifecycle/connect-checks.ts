// Reasons to end a CONNECT although its client may be let in.

import { overtaken } from '../cluster/session-questions.js';
import { type AttachRequest, GONE_BEFORE_CONNACK } from '../engine-api/engine-contract.js';
import type { LimitReport } from '../limits/limit-report.js';
import { MqttError } from '../protocol/errors.js';
import type { Session } from '../session/session.js';
import { closedBecause } from '../transport/connection-closed.js';

/** The connection that a client has left takes nothing from the one it uses. Errors: CONNECTION_CLOSED. */
export function checkIsNewest(session: Session | undefined, { ticket }: AttachRequest): void {
  if (session !== undefined && session.ticket > ticket.number) throw overtaken(session.clientId);
}

/**
 * Ends a CONNECT whose client has gone while it waited for its turn: the client comes again, and would wait for this
 * one, too. Errors: CONNECTION_CLOSED.
 */
export function checkIsWaiting({ isWaiting }: AttachRequest): void {
  if (!isWaiting()) throw closedBecause(GONE_BEFORE_CONNACK.cause);
}

/** Errors: QUOTA_EXCEEDED. `sessions`: in the whole cluster, of those that may outlive their connection. */
export function checkRoom(
  reached: LimitReport,
  { clientId, sessions, bound }: { readonly clientId: string; readonly sessions: number; readonly bound: number },
): void {
  if (sessions < bound) return;
  reached.reached('sessions', { clientId, sessions, bound });
  throw new MqttError('QUOTA_EXCEEDED', 'the broker keeps no more sessions');
}
