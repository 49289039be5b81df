// Follows one client from CONNECT until it disconnects. Calls preConnect and authenticate, and emits the connection's
// events.

import { type Authentication, type Authenticator, credentialsOf } from '../../access/authenticator.js';
import { naming } from '../../access/refusal-reasons.js';
import { isOutage } from '../../access/safe-callbacks.js';
import type {
  AuthenticatedIdentity,
  ExtendedConnection,
  TrackedClient,
} from '../../connection/aedes-extension-point.js';
import type { ConnectionDeps } from '../../connection/connection-deps.js';
import type { LinkToSession } from '../../engine/contract/engine-contract.js';
import { copyOut } from '../../protocol/boundary-copies.js';
import type { ConnectPacket } from '../../protocol/packets.js';
import { connectReturnCode, ReasonCode, reasonOfReturnCode } from '../../protocol/reason-codes.js';
import { ignoring, invalidResult, isExempt } from './authorize-hooks.js';
import type { Client, ClientOwner } from './client.js';
import { asError, callHandler, unverified } from './default-handlers.js';
import { changedConnect, withSession } from './handler-changes.js';
import { asConnect } from './packet-conversion.js';
import { pluginOf } from './plugin-context.js';
import type { WillReviewer } from './will-reviewer.js';

type Refusal = Extract<Authentication, { kind: 'refused' }>;

type ConnectHandler = 'preConnect' | 'authenticate';

export class ClientLifecycle implements TrackedClient {
  readonly #client: Client;
  readonly #connection: ExtendedConnection;
  readonly #builtIn: ConnectionDeps['authenticate'];
  readonly #wills: WillReviewer;
  #state: 'connecting' | 'registered' | 'ended' = 'connecting';
  #refusal: Refusal | undefined;

  constructor(
    client: Client,
    connection: ExtendedConnection,
    builtIn: ConnectionDeps['authenticate'],
    wills: WillReviewer,
  ) {
    this.#client = client;
    this.#connection = connection;
    this.#builtIn = builtIn;
    this.#wills = wills;
    client.connecting = true;
    client.onClosing = () => connection.closeByExtension();
  }

  async authenticate(asked: ConnectPacket, proved: AuthenticatedIdentity | undefined) {
    const client = this.#client;
    const owner = client.broker;
    if (!owner.isStandalone) client.begin(asked); // `hooks.aedes.preConnect` reads client.id
    const packet = asConnect(asked);
    const answer =
      isExempt(owner, asked.clientId) ||
      (await resultOf((done) => owner.preConnect(client, packet, done)).catch(asRefusal));
    const why = 'refused by the preConnect handler';
    // aedes emits no error for a plain `false`
    if (answer === undefined) return { result: refusal(this.#naming('preConnect', why)) };
    if (answer !== true) return { result: this.#refuseBy('preConnect', answer, why) };
    let connect: ConnectPacket;
    try {
      const assigned = owner.isStandalone ? asked : withSession(asked, { clientId: client.id, clean: client.clean });
      if (packet.clientId === asked.clientId) packet.clientId = assigned.clientId;
      if (packet.clean === asked.cleanStart) packet.clean = assigned.cleanStart;
      connect = changedConnect(asked, packet, ignoring(owner, 'preConnect'));
    } catch (error) {
      return { result: this.#refuseInvalid('preConnect', error) };
    }
    const limit = exceededLimit(connect, owner);
    client.begin(connect);
    let result: Authentication;
    if (limit !== undefined) result = this.#refuse(undefined, limit.why, limit.reasonCode);
    else result = await (owner.isStandalone ? this.#handlerFirst(connect, proved) : this.#handlerLast(connect, proved));
    try {
      if (result.kind === 'accepted') connect = withSession(connect, { clientId: client.id, clean: client.clean });
    } catch (error) {
      result = this.#refuseInvalid('authenticate', error);
    }
    // The handlers need the identity before the client joins, to check the will and resumed subscriptions.
    client.begin(connect);
    client.identify(result.kind === 'accepted' ? result.username : client.username);
    return { result, modified: connect === asked ? undefined : connect };
  }

  /** Both the handler and the broker's own authentication must accept the client. */
  async #handlerFirst(connect: ConnectPacket, proved: AuthenticatedIdentity | undefined): Promise<Authentication> {
    const answer = await this.#callAuthenticate(connect).catch(asRefusal);
    if (answer !== true) return this.#refuse(answer, 'not authorized');
    const result: Authentication = proved
      ? { kind: 'accepted', ...proved }
      : await this.#builtIn(credentialsOf(connect, this.#connection));
    const isNamedByHandler = result.kind === 'accepted' && this.#client.broker.hasHandler('authenticate');
    return isNamedByHandler ? { ...result, username: result.username ?? connect.username } : result;
  }

  /** The handler decides about clients that no authenticator knows. If it throws, the server is unavailable. */
  async #handlerLast(connect: ConnectPacket, proved: AuthenticatedIdentity | undefined): Promise<Authentication> {
    if (proved !== undefined) return { kind: 'accepted', ...proved };
    const client = this.#client;
    const handler: Authenticator = {
      hasNoUsers: true, // an unverified client is treated like an anonymous one
      isLogin: client.broker.hasHandler('authenticate'),
      authenticate: async ({ username }) => {
        const answer = await this.#callAuthenticate(connect);
        if (answer !== true) return this.#refuseBy('authenticate', answer, 'refused by the authenticate handler');
        const isVerified = !unverified.has(client) && (username !== undefined || client.broker.admitsAnonymous);
        if (!isVerified) return { kind: 'unknown' };
        const { username: assigned = username } = client;
        if (assigned === username || (typeof assigned === 'string' && assigned !== ''))
          return { kind: 'accepted', username: assigned };
        return this.#refuseInvalid('authenticate', new TypeError('client.username must be a non-empty string'));
      },
    };
    return await this.#builtIn(credentialsOf(connect, this.#connection), handler);
  }

  #callAuthenticate({ username, password }: ConnectPacket): Promise<true | Error | undefined> {
    const copy = password && copyOut.bytes(password);
    return resultOf((done) => this.#client.broker.authenticate(this.#client, username, copy, done));
  }

  #naming(handler: ConnectHandler, why: string): string {
    const { broker, lastCall } = this.#client;
    return pluginOf.has(broker[handler]) && why !== lastCall?.failure.why ? naming(lastCall?.plugin, why) : why;
  }

  #refuseBy(handler: ConnectHandler, error: unknown, otherwise: string): Refusal {
    const { why, reasonCode } = this.#refuse(error, otherwise);
    return refusal(this.#naming(handler, why), reasonCode);
  }

  #refuseInvalid(handler: ConnectHandler, error: unknown): Refusal {
    return this.#refuse(invalidResult(this.#client, handler, error), '');
  }

  #refuse(error: unknown, otherwise: string, reasonCode: ReasonCode = codeOf(error)): Refusal {
    const errorCode = connectReturnCode(reasonCode);
    const why = (error === undefined ? '' : asError(error).message) || (DEFAULT_MESSAGES[errorCode] ?? otherwise);
    const failure = error instanceof Error ? error : new Error(why);
    if (failure.message === '') failure.message = why;
    this.#client.failure ??= Object.assign(failure, { errorCode });
    this.#refusal = refusal(why, reasonCode);
    return this.#refusal;
  }

  onSession(link: LinkToSession): void {
    this.#state = 'registered';
    this.#client.join(link, this.#connection);
    this.#client.broker.onJoined(this.#client);
  }

  onConnack(sessionPresent: boolean): void {
    if (this.#state === 'ended') return;
    const client = this.#client;
    this.#emitConnack(0, sessionPresent);
    client.ready();
    client.broker.tell('clientReady', client);
    client.broker.emitOn(client, 'connected', []);
  }

  #emitConnack(returnCode: number, sessionPresent: boolean): void {
    this.#client.connackSent = true;
    this.#client.broker.tell('connackSent', { cmd: 'connack', returnCode, sessionPresent }, this.#client);
  }

  onKeepAliveTimeout(): void {
    this.#client.broker.tell('keepaliveTimeout', this.#client);
  }

  onEnd(error?: Error, keepsWill = false): void {
    if (this.#state === 'ended') return;
    const client = this.#client;
    const wasRegistered = this.#state === 'registered';
    this.#state = 'ended';
    client.closed = true; // as in aedes, when the handler judges the will
    if (wasRegistered && keepsWill) this.#wills.onLost(client);
    client.end();
    if (this.#refusal !== undefined) this.#emitConnack(connectReturnCode(this.#refusal.reasonCode), false);
    client.emitFailure(error);
    if (wasRegistered) client.broker.onLeft(client);
  }
}

/** Default messages for errors that have no message, by MQTT 3 return code. */
const DEFAULT_MESSAGES: Partial<Record<number, string>> = {
  2: 'identifier rejected',
  3: 'server unavailable',
  4: 'bad user name or password',
};

const refusal = (why: string, reasonCode: ReasonCode = ReasonCode.notAuthorized): Refusal => ({
  kind: 'refused',
  reasonCode,
  why,
});

/**
 * Resolves with true if the handler accepts. If it refuses, resolves with its error, or with undefined if it passed
 * none.
 */
async function resultOf(
  call: (done: (error?: Error | null, success?: boolean | null) => void) => unknown,
): Promise<true | Error | undefined> {
  return await callHandler(call, (error, success) => (error ? error : success === true || undefined));
}

/** An exception refuses the client. After an outage it may retry, unless the error has a return code. */
function asRefusal(thrown: unknown): Error {
  const error = asError(thrown);
  if (isOutage(thrown) && !('returnCode' in error))
    Reflect.set(error, 'returnCode', connectReturnCode(ReasonCode.serverUnavailable));
  return error;
}

function codeOf(error: unknown): ReasonCode {
  const returnCode: unknown = Reflect.get(Object(error), 'returnCode');
  const isValid = typeof returnCode === 'number' && returnCode >= 2 && returnCode <= 5;
  return isValid ? reasonOfReturnCode(returnCode) : ReasonCode.notAuthorized;
}

function exceededLimit(
  { protocolVersion, clientId, keepAlive }: ConnectPacket,
  { maxClientsIdLength, keepaliveLimit }: ClientOwner,
): { readonly why: string; readonly reasonCode: ReasonCode } | undefined {
  if (protocolVersion === 3 && clientId.length > maxClientsIdLength)
    return { why: 'identifier rejected', reasonCode: ReasonCode.clientIdentifierNotValid };
  // An MQTT 5 client is assigned a shorter keep alive instead.
  if (protocolVersion !== 5 && keepaliveLimit > 0 && (keepAlive === 0 || keepAlive > keepaliveLimit))
    return { why: 'keep alive limit exceeded', reasonCode: ReasonCode.notAuthorized };
  return undefined;
}
