// Connects enhanced authentication to a connection, and disconnects the client when its credentials expire.

import type { Timer } from '@robustmq/stdx/clock';
import type { EnhancedAuthenticator } from '../access/enhanced-authenticator.js';
import type { SessionPort } from '../delivery/client-port.js';
import { encodeAuth, type WireProfile } from '../protocol/encode.js';
import { MqttError } from '../protocol/errors.js';
import type { AuthPacket, Properties } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import { type ConnectionDeps, countUp } from './connection-deps.js';
import { EnhancedLogin, type LoginOwner, type Proved } from './enhanced-auth-exchange.js';
import type { ProvedIdentity } from './extension.js';

/** The connection methods that ClientProof needs. */
export interface ProofOwner extends SessionPort {
  readonly profile: WireProfile;
  /** Pauses reading until the authenticator returns. */
  holdForLogin(): void;
  resumeFromLogin(): void;
  /** Called after the initial authentication, before the client is admitted. */
  onProved(proved: ProvedIdentity): void;
  onLoginRefused(reasonCode: ReasonCode, why: string): void;
  refuse(error: unknown): void;
}

/** Created only for clients that use enhanced authentication or whose credentials expire. */
export class ClientProof implements LoginOwner {
  readonly #owner: ProofOwner;
  readonly #deps: ConnectionDeps;
  #login: EnhancedLogin | undefined;
  /** The server's final data from the initial exchange, sent in CONNACK. */
  #data: Buffer | undefined;
  #expiry: Timer | undefined;

  constructor(owner: ProofOwner, deps: ConnectionDeps) {
    this.#owner = owner;
    this.#deps = deps;
  }

  begin(
    authenticator: EnhancedAuthenticator,
    { username, data }: { readonly username: string | undefined; readonly data: Buffer | undefined },
  ): void {
    const { clock, limits } = this.#deps;
    const { clientId, peer } = this.#owner;
    const client = { clientId, username, peer };
    this.#login = new EnhancedLogin(authenticator, {
      client,
      owner: this,
      clock,
      timeoutMs: limits.admissionTimeoutMs,
    });
    this.#login.begin(data);
  }

  /** Errors: PROTOCOL_ERROR. */
  onAuth(packet: AuthPacket): void {
    if (this.#login === undefined) throw noMethod();
    this.#login.onAuth(packet);
  }

  /** Disconnects the client when its credentials expire. */
  expireAt(expiresAtMs: number): void {
    const { clock } = this.#deps;
    this.#expiry?.cancel();
    this.#expiry = clock.setTimer(Math.max(0, expiresAtMs - clock.wallTime()), () =>
      this.#owner.disconnect(ReasonCode.maximumConnectTime, 'what the client proved itself with has expired'),
    );
  }

  /** Properties for CONNACK. [MQTT-4.12.0-5] */
  get properties(): Properties {
    if (this.#login === undefined) return {};
    const { method: authenticationMethod } = this.#login;
    const authenticationData = this.#data;
    return authenticationData === undefined ? { authenticationMethod } : { authenticationMethod, authenticationData };
  }

  /** Called when the connection closes. */
  close(): void {
    this.#expiry?.cancel();
    this.#login?.close();
  }

  // Called by EnhancedLogin.

  holdForLogin(): void {
    this.#owner.holdForLogin();
  }

  resumeFromLogin(): void {
    this.#owner.resumeFromLogin();
  }

  sendAuth(packet: AuthPacket): void {
    const bytes = encodeAuth(packet, this.#owner.profile);
    if (bytes !== undefined) this.#owner.outbox.write(bytes);
    else this.#owner.refuse(new MqttError('PACKET_TOO_LARGE', 'AUTH is larger than the client’s maximum packet size'));
  }

  onProved({ username, expiresAtMs, data }: Proved): void {
    this.#data = data;
    this.#owner.onProved({ username, expiresAtMs });
  }

  onProvedAgain({ expiresAtMs }: Proved): void {
    countUp(this.#deps.counters.enhancedLogins, 'renewed');
    this.#expiry?.cancel();
    if (expiresAtMs !== undefined) this.expireAt(expiresAtMs);
  }

  onLoginRefused(reasonCode: ReasonCode, why: string): void {
    countUp(this.#deps.counters.enhancedLogins, 'refused');
    this.#owner.onLoginRefused(reasonCode, why);
  }
}

/** Returns the error for an AUTH packet from a client whose CONNECT named no method. */
export function noMethod(): MqttError {
  return new MqttError('PROTOCOL_ERROR', 'AUTH, and no method of authentication is in use', {
    clause: 'MQTT-4.12.0-6',
  });
}

/** Returns the authenticator for a method. Errors: PROTOCOL_ERROR if the method is unknown or has no users. */
export function offered(by: ConnectionDeps['enhanced'], method: string): EnhancedAuthenticator {
  const authenticator = by.get(method);
  if (authenticator !== undefined && authenticator.knowsNobody !== true) return authenticator;
  throw new MqttError('PROTOCOL_ERROR', 'the method of authentication is not offered', {
    clause: 'MQTT-4.12.0-1',
    reasonCode: ReasonCode.badAuthenticationMethod,
  });
}
