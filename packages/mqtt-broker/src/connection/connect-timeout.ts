import type { ClientIdentity } from '../access/authorizer.js';
import { connectTimedOut } from '../limits/refused-connection-log.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { ConnectionDeps } from './connection-deps.js';

const TIMEOUTS = {
  'awaiting-connect': { reason: ReasonCode.keepAliveTimeout, cause: 'CONNECT did not arrive in time' },
  authenticating: { reason: ReasonCode.notAuthorized, cause: 'the authentication timed out' },
  connecting: { reason: ReasonCode.serverUnavailable, cause: 'the admission of the client timed out' },
} as const;

/** The phases of a connection before CONNACK. */
export type ConnectPhase = keyof typeof TIMEOUTS;

/** Logs that a phase has timed out, and returns the reason for closing the connection. */
export function reportConnectTimeout(
  phase: ConnectPhase,
  { clientId, peer: { address }, isOverLimit }: ClientIdentity & { readonly isOverLimit: boolean },
  { refusals, limits }: Pick<ConnectionDeps, 'refusals' | 'limits'>,
): { readonly reason: ReasonCode; readonly cause: string } {
  const timeout = TIMEOUTS[phase];
  if (isOverLimit) return timeout; // the connection limit was already logged
  if (phase === 'awaiting-connect') refusals.say({ address }, connectTimedOut('its CONNECT'));
  else refusals.say({ clientId, address, limitMs: limits.admissionTimeoutMs }, `a client was closed: ${timeout.cause}`);
  return timeout;
}
