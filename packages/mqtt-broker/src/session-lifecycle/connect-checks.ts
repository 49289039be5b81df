// Checks that can reject the CONNECT of an authenticated client.

import { overtaken } from '../cluster/session-takeover.js';
import { type AttachRequest, CLOSED_BEFORE_CONNACK } from '../engine-api/engine-contract.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { MqttError } from '../protocol/errors.js';
import type { Session } from '../session/session.js';
import { closedBecause } from '../transport/connection-closed-error.js';

/** Prevents an older CONNECT from taking over the client's newer connection. Errors: CONNECTION_CLOSED. */
export function checkIsNewest(session: Session | undefined, { ticket }: AttachRequest): void {
  if (session !== undefined && session.ticket > ticket.number) throw overtaken(session.clientId);
}

/**
 * Aborts a CONNECT if its client disconnected while it waited for the client lock. Processing that CONNECT would only
 * delay the client's next one. Errors: CONNECTION_CLOSED.
 */
export function checkIsWaiting({ isWaiting }: AttachRequest): void {
  if (!isWaiting()) throw closedBecause(CLOSED_BEFORE_CONNACK.cause);
}

/** Enforces the session limit. `sessions` is the cluster-wide number of persistent sessions. Errors: QUOTA_EXCEEDED. */
export function checkSessionLimit(
  reached: LimitViolationReporter,
  { clientId, sessions, bound }: { readonly clientId: string; readonly sessions: number; readonly bound: number },
): void {
  if (sessions < bound) return;
  reached.reached('sessions', { clientId, sessions, bound });
  throw new MqttError('QUOTA_EXCEEDED', 'the session limit is reached');
}
