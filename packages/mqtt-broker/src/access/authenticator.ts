// Finds out who a client is.

import type { ConnectPacket, ProtocolVersion } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { PeerAddress } from '../transport/transport.js';
import { claimedInLog } from './claimed-name.js';
import { isThenable } from './foreign-code.js';

/** The names and proofs that a client shows in CONNECT, and its address. */
export interface Credentials {
  readonly clientId: string;
  readonly username: string | undefined;
  readonly password: Buffer | undefined;
  readonly peer: PeerAddress;
  readonly version: ProtocolVersion;
}

export function credentialsOf(connect: ConnectPacket, peer: PeerAddress): Credentials {
  const { clientId, username, password, protocolVersion: version } = connect;
  return { clientId, username, password, peer, version };
}

export type Authentication =
  /** `username` is what the client proved; undefined for an anonymous one. */
  | {
      readonly kind: 'accepted';
      readonly username: string | undefined;
      /** When the proof ends, in milliseconds since 1970. The connection ends with it (0xA0). Default: never. */
      readonly expiresAtMs?: number | undefined;
    }
  | {
      readonly kind: 'refused';
      readonly reasonCode: ReasonCode;
      readonly why: string;
      /**
       * `open`: whom it asks did not answer, and a later one may accept the client. `fallback`: the refusal stands if
       * no later one knows the client. Default `final`.
       */
      readonly decision?: 'final' | 'open' | 'fallback';
    }
  /** The authenticator does not know the client: the next one is asked. `why` is for the log. */
  | { readonly kind: 'unknown'; readonly why?: string };

/** Callers treat a throw, a rejection and a promise that does not settle in time as a refusal. */
export interface Authenticator {
  authenticate(credentials: Credentials): Authentication | Promise<Authentication>;
  /**
   * True while the authenticator can let no client in, because it has no users: then it cannot check a user name
   * either.
   */
  readonly knowsNobody?: boolean;
  /** True once it has had a user: the last one that is removed must not get in as an anonymous client. */
  readonly hasHadUsers?: boolean;
}

/** Where clients may connect from that prove nothing. */
export type AnonymousPolicy = 'loopback' | 'everywhere' | 'nowhere';

/** Commands or calls that let in a client which was refused, for the log. */
export interface AccessAdvice {
  readonly addUser: string;
  readonly allowAnonymous: string;
}

export interface AnonymousRule {
  readonly anonymous: AnonymousPolicy;
  readonly advice: AccessAdvice;
}

/**
 * Asks the authenticators in order: the first that knows the client decides. A client that none of them knows is
 * anonymous or refused. While one cannot say whether it knows the client, the next may accept it, and the client is not
 * refused for good.
 */
export function authenticateInOrder(
  authenticators: readonly Authenticator[],
  rule: AnonymousRule,
): (credentials: Credentials) => Promise<Authentication> {
  return async (credentials) => {
    let open: Authentication | undefined;
    let fallback: Authentication | undefined;
    let hint = '';
    for (const authenticator of authenticators) {
      const answer = authenticator.authenticate(credentials);
      const result = isThenable(answer) ? await answer : answer; // what was answered at once takes no turn
      if (result.kind === 'unknown') {
        if (result.why !== undefined) hint = `; ${result.why}`;
        continue;
      }
      if (result.kind === 'refused' && result.decision === 'open') open ??= result;
      else if (result.kind === 'refused' && result.decision === 'fallback') fallback ??= result;
      else if (result.kind === 'accepted' || open === undefined) return result;
    }
    if (open !== undefined) return open;
    if (fallback !== undefined) return fallback;
    // A name that no authenticator can check proves nothing. A name that one could check and does not know is wrong.
    const anonymous = acceptAnonymous(credentials, rule);
    const checksNames = ({ knowsNobody, hasHadUsers }: Authenticator) =>
      knowsNobody !== true || (hasHadUsers === true && anonymous.kind !== 'refused');
    if (credentials.username !== undefined && authenticators.some(checksNames)) {
      return { kind: 'refused', reasonCode: ReasonCode.badUserNameOrPassword, why: `unknown user name${hint}` };
    }
    return anonymous;
  };
}

function acceptAnonymous({ peer, username }: Credentials, { anonymous, advice }: AnonymousRule): Authentication {
  if (anonymous === 'everywhere' || (anonymous === 'loopback' && peer.scope === 'loopback')) {
    return { kind: 'accepted', username: undefined };
  }
  const name =
    username === undefined ? 'it is anonymous' : `there is no user yet, so nobody can check ${claimedInLog(username)}`;
  const through = peer.through === undefined ? '' : `, and it came through ${peer.through}`;
  const why =
    anonymous === 'nowhere'
      ? `${name}, and nobody may be anonymous; to add a user: ${advice.addUser}`
      : `${name}, and only clients on this machine may be anonymous${through}; ` +
        `to add a user: ${advice.addUser}; to let in everybody: ${advice.allowAnonymous}`;
  return { kind: 'refused', reasonCode: ReasonCode.notAuthorized, why };
}
