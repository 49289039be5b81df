// Runs the AUTH exchanges of enhanced authentication, before CONNACK and for each re-authentication (MQTT5 §4.12).
//
//   - Every packet must use the method named in CONNECT. [MQTT-4.12.0-5] [MQTT-4.12.1-1]
//   - An exchange fails after more than ROUNDS_MAX client messages, or after `timeoutMs`.
//   - An exception or an invalid result from the authenticator is a refusal, which closes the connection.
//     [MQTT-4.12.1-2]
//   - Re-authentication must yield the same user, because the session's state was authorized for that user.

import { isUint8Array } from 'node:util/types';
import { assert } from '@robustmq/stdx/assert';
import { ownCopy } from '@robustmq/stdx/buffer-slab-allocator';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type {
  EnhancedAuthenticator,
  EnhancedClient,
  EnhancedExchange,
  EnhancedStep,
} from '../access/enhanced-authenticator.js';
import { isOutage } from '../access/safe-callbacks.js';
import { MqttError } from '../protocol/errors.js';
import { TEXT_BYTES_MAX } from '../protocol/packet-writer.js';
import type { AuthPacket, Properties } from '../protocol/packets.js';
import { ReasonCode } from '../protocol/reason-codes.js';

export type Authenticated = Extract<EnhancedStep, { kind: 'accepted' }>;

/** The connection methods that EnhancedAuthExchange needs. */
export interface AuthExchangeOwner {
  /** Pauses reading until the authenticator returns. */
  pauseForAuth(): void;
  resumeAfterAuth(): void;
  sendAuth(packet: AuthPacket): void;
  /** Called after the initial authentication, before CONNACK. */
  onAuthenticated(proved: Authenticated): void;
  onReauthenticated(proved: Authenticated): void;
  onAuthRefused(reasonCode: ReasonCode, why: string): void;
}

/** SCRAM needs two rounds, and Kerberos three or four. */
const ROUNDS_MAX = 8;

export class EnhancedAuthExchange {
  readonly #authenticator: EnhancedAuthenticator;
  readonly #client: EnhancedClient;
  readonly #owner: AuthExchangeOwner;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #exchange: EnhancedExchange | undefined;
  #rounds = 0;
  #deadline: Timer | undefined;
  /** The user name from the initial authentication. */
  #username: string | undefined;
  #state: 'proving' | 'proved' | 'closed' = 'proving';

  constructor(
    authenticator: EnhancedAuthenticator,
    deps: {
      readonly client: EnhancedClient;
      readonly owner: AuthExchangeOwner;
      readonly clock: Clock;
      readonly timeoutMs: number;
    },
  ) {
    this.#authenticator = authenticator;
    this.#client = deps.client;
    this.#owner = deps.owner;
    this.#clock = deps.clock;
    this.#timeoutMs = deps.timeoutMs;
  }

  get method(): string {
    return this.#authenticator.method;
  }

  /** Starts the initial exchange with the data from CONNECT. */
  begin(data: Buffer | undefined): void {
    assert(this.#state === 'proving', 'the first exchange must start with CONNECT');
    this.#open();
    this.#next(data);
  }

  /** Errors: PROTOCOL_ERROR for an unexpected AUTH packet. */
  onAuth({ reasonCode, properties }: AuthPacket): void {
    if (properties?.authenticationMethod !== this.method) {
      throw unexpectedAuth(`AUTH with a method other than ${this.method}`, 'MQTT-4.12.0-5');
    }
    if (reasonCode === ReasonCode.reAuthenticate) {
      if (this.#state !== 'proved' || this.#exchange !== undefined) {
        throw unexpectedAuth('AUTH requests re-authentication before authentication is complete', 'MQTT5 §4.12.1');
      }
      this.#open();
    } else if (this.#exchange === undefined) throw unexpectedAuth('AUTH without a pending challenge', 'MQTT5 §4.12.0');
    this.#next(properties.authenticationData);
  }

  /** Called when the connection closes. */
  close(): void {
    this.#state = 'closed';
    this.#settle();
  }

  #open(): void {
    assert(this.#exchange === undefined, 'only one exchange can run at a time');
    assert(this.#deadline === undefined, 'the deadline must end with its exchange');
    this.#rounds = 0;
    this.#deadline = this.#clock.setTimer(this.#timeoutMs, () => this.#take(this.#failure('it timed out', true)));
    try {
      const exchange: EnhancedExchange | undefined = this.#authenticator.begin(this.#client);
      this.#exchange = exchange ?? { next: () => UNKNOWN_FORM };
    } catch (error) {
      this.#exchange = { next: () => this.#failure(error) };
    }
  }

  #next(data: Buffer | undefined): void {
    const exchange = this.#exchange;
    if (exchange === undefined) return;
    if (++this.#rounds > ROUNDS_MAX) {
      this.#refuse(`more than ${ROUNDS_MAX} messages`);
      return;
    }
    this.#owner.pauseForAuth();
    // Copy the data, because it may be a view of the read buffer and the authenticator may be asynchronous.
    void stepOf(exchange, data === undefined ? undefined : ownCopy(data), (error) => this.#failure(error)).then(
      (step) => {
        if (this.#exchange === exchange && this.#state !== 'closed') this.#take(step);
      },
    );
  }

  #take(step: EnhancedStep): void {
    if (step.kind === 'refused') this.#refuse(step.why, step.reasonCode);
    else if (step.kind === 'continue') {
      const reasonCode = ReasonCode.continueAuthentication; // [MQTT-4.12.0-2]
      this.#owner.sendAuth({ reasonCode, properties: this.#propertiesWith(step.data) });
      this.#owner.resumeAfterAuth();
    } else if (this.#state === 'proving') {
      this.#settle();
      this.#state = 'proved';
      this.#username = step.username;
      this.#owner.onAuthenticated(step);
    } else if (step.username !== this.#username)
      this.#refuse('re-authentication must not change the user'); // the session was authorized for the first user
    else {
      this.#settle();
      this.#owner.onReauthenticated(step);
      this.#owner.sendAuth({ reasonCode: ReasonCode.success, properties: this.#propertiesWith(step.data) });
      this.#owner.resumeAfterAuth();
    }
  }

  #propertiesWith(data: Buffer | undefined): Properties {
    const authenticationMethod = this.method; // [MQTT-4.12.0-5]
    return data === undefined ? { authenticationMethod } : { authenticationMethod, authenticationData: data };
  }

  /** A timeout or an outage says nothing about the credentials, so a client that is connecting may retry. */
  #failure(error: unknown, isTransient = isOutage(error)): EnhancedStep {
    const reasonCode =
      isTransient && this.#state === 'proving' ? ReasonCode.serverUnavailable : ReasonCode.notAuthorized;
    return { kind: 'refused', why: errorMessage(error), reasonCode };
  }

  #refuse(why: string, reasonCode: ReasonCode = ReasonCode.notAuthorized): void {
    this.#settle();
    this.#owner.onAuthRefused(reasonCode, `enhanced authentication failed: ${why}`);
  }

  #settle(): void {
    this.#exchange = undefined;
    this.#deadline?.cancel();
    this.#deadline = undefined;
  }
}

/** Processes the client's next message. Never rejects. */
export type EnhancedStepper = (data: Buffer) => Promise<EnhancedStep>;

/** Runs an exchange whose messages another protocol carries. */
export function enhancedStepper(authenticator: EnhancedAuthenticator, client: EnhancedClient): EnhancedStepper {
  let exchange: EnhancedExchange | undefined;
  let rounds = 0;
  const next: EnhancedExchange['next'] = (data) => {
    if (++rounds > ROUNDS_MAX) return { kind: 'refused', why: `more than ${ROUNDS_MAX} messages` };
    exchange ??= authenticator.begin(client);
    return exchange.next(data);
  };
  return (data) => stepOf({ next }, data, (error) => ({ kind: 'refused', why: errorMessage(error) }));
}

async function stepOf(
  exchange: EnhancedExchange,
  data: Buffer | undefined,
  onError: (error: unknown) => EnhancedStep,
): Promise<EnhancedStep> {
  try {
    const step: unknown = await exchange.next(data);
    return isStep(step) ? step : UNKNOWN_FORM;
  } catch (error) {
    return onError(error);
  }
}

const UNKNOWN_FORM: EnhancedStep = { kind: 'refused', why: 'the authenticator returned a result in an unknown format' };

/** Validates a step, because untyped JavaScript authenticators can return anything. */
function isStep(step: unknown): step is EnhancedStep {
  if (typeof step !== 'object' || step === null) return false;
  const { kind, username, data, expiresAtMs } = step as Record<string, unknown>; // fields are validated below
  if (kind === 'refused') return true;
  if (data !== undefined && !(isUint8Array(data) && data.length <= TEXT_BYTES_MAX)) return false;
  if (expiresAtMs !== undefined && !Number.isFinite(expiresAtMs)) return false;
  return kind === 'continue' || (kind === 'accepted' && typeof username === 'string');
}

export function unexpectedAuth(what: string, clause: string): MqttError {
  return new MqttError('PROTOCOL_ERROR', what, { clause });
}
