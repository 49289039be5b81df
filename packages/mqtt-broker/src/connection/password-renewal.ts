// Lets a worker replace its expiring password by re-authentication (docs/reference/worker-protocol.md). Its
// acknowledgements are read meanwhile, and its earlier login stays in force until the new one is accepted.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { MqttError } from '../protocol/errors.js';
import type { AuthPacket, Properties } from '../protocol/packets.js';
import { isTransientRefusal, ReasonCode } from '../protocol/reason-codes.js';
import { EXPIRES_IN_MS, RENEWAL_INTERVAL_MS_MIN, RENEWAL_METHOD } from '../protocol/worker-protocol.js';
import { type AuthExchangeOwner, unexpectedAuth } from './enhanced-auth-exchange.js';

/** Checks the password like that of a CONNECT, and applies the login. Rejects with the refusal. */
export type RenewLogin = (password: Buffer | undefined) => Promise<void>;

interface RenewalOwner extends Pick<AuthExchangeOwner, 'sendAuth' | 'onAuthRefused'> {
  /** The remaining lifetime of the login, if it expires. */
  readonly expiresInMs: number | undefined;
}

export class PasswordRenewal {
  readonly #owner: RenewalOwner;
  readonly #clock: Clock;
  /** Undefined if the login cannot be renewed. */
  readonly #renew: RenewLogin | undefined;
  #state: 'idle' | 'checking' | 'closed' = 'idle';
  /** The earliest time at which the next password may be checked. */
  #nextAtMs = 0;

  constructor(owner: RenewalOwner, clock: Clock, renew: RenewLogin | undefined) {
    this.#owner = owner;
    this.#clock = clock;
    this.#renew = renew;
  }

  /** The properties for CONNACK and AUTH, which tell the worker when its login expires. */
  get properties(): Properties {
    const ms = this.#renew && this.#owner.expiresInMs;
    return {
      authenticationMethod: RENEWAL_METHOD,
      ...(ms !== undefined && { userProperties: [[EXPIRES_IN_MS, String(Math.floor(ms))]] }),
    };
  }

  /** Errors: PROTOCOL_ERROR. */
  onAuth({ reasonCode, properties }: AuthPacket): void {
    if (properties?.authenticationMethod !== RENEWAL_METHOD)
      throw unexpectedAuth(`AUTH with a method other than ${RENEWAL_METHOD}`, 'MQTT-4.12.0-5');
    if (reasonCode !== ReasonCode.reAuthenticate || this.#state !== 'idle')
      throw unexpectedAuth('AUTH must request one re-authentication at a time', 'MQTT5 §4.12.1');
    if (this.#renew === undefined) this.#owner.onAuthRefused(ReasonCode.notAuthorized, 'its login cannot be renewed');
    else void this.#check(this.#renew, properties.authenticationData);
  }

  close(): void {
    this.#state = 'closed';
  }

  get #isClosed(): boolean {
    return this.#state === 'closed';
  }

  async #check(renew: RenewLogin, password: Buffer | undefined): Promise<void> {
    this.#state = 'checking';
    const waitMs = this.#nextAtMs - this.#clock.now();
    if (waitMs > 0) await pause(this.#clock, Math.ceil(waitMs));
    this.#nextAtMs = this.#clock.now() + RENEWAL_INTERVAL_MS_MIN;
    try {
      if (!this.#isClosed) await renew(password);
    } catch (error) {
      const reasonCode = error instanceof MqttError ? error.reasonCode : ReasonCode.serverUnavailable;
      // An outage says nothing about the password. The unchanged expiry tells the worker to try again.
      if (!this.#isClosed && !isTransientRefusal(reasonCode))
        this.#owner.onAuthRefused(
          reasonCode === ReasonCode.badUserNameOrPassword ? ReasonCode.notAuthorized : reasonCode,
          `the renewal of its login failed: ${errorMessage(error)}`,
        );
    }
    if (this.#isClosed) return;
    this.#state = 'idle';
    this.#owner.sendAuth({ reasonCode: ReasonCode.success, properties: this.properties });
  }
}
