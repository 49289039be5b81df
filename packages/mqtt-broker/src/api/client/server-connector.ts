// Opens the logged-in connections of one client, to the first of its addresses that accepts them.

import { setMaxListeners } from 'node:events';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { onAbort } from '@robustmq/stdx/on-abort';
import { waitAtMost } from '@robustmq/stdx/pause';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import { check, MqttError, type MqttErrorCode } from '../../protocol/errors.js';
import type { ConnackPacket, Properties } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { RENEWAL_METHOD } from '../../protocol/worker-protocol.js';
import { tryEachAddress } from './address-failover.js';
import { ClientConnection, type ConnectionEvents, describeReason } from './client-connection.js';
import type { ConnectOptions } from './client-types.js';
import { type DialOptions, isMqttUrl } from './dial-socket.js';
import { keepLoginRenewed, type RenewalEvents } from './renew-login.js';

export interface Network {
  readonly clock: Clock;
  readonly dial: (url: URL, options: DialOptions) => Promise<Duplex>;
}

export type ServerConnection = ClientConnection<MqttError>;

interface OpenRequest {
  readonly clientId: string;
  readonly properties?: Properties;
  /** `onClosed` is called only for the connection that open() returns. */
  readonly events: ConnectionEvents<MqttError>;
  /** The longest time between two pings. */
  readonly pingSeconds: number;
  /** Throws to move on to the next address. */
  readonly checkConnack?: (connack: ConnackPacket) => void;
  /** If set, a password function also renews the login of the open connection. */
  readonly renewal?: RenewalEvents | undefined;
  readonly signal: AbortSignal;
}

export interface Opened {
  readonly connection: ServerConnection;
  readonly connack: ConnackPacket;
}

/** The server disconnects after 1.5 times this, which is therefore how long a handler may block the event loop. */
export const KEEP_ALIVE_SECONDS = 60;
/** The ping interval of a connection that waits for messages. An unreachable broker is noticed within 1.5 intervals. */
export const PING_SECONDS = 12;
/** How long the `password` or `tls` function may take. */
const CREDENTIALS_MS_MAX = 30_000;
const PEM_OPTIONS = ['ca', 'cert', 'key'] as const;

const ERROR_CODES: ReadonlyMap<ReasonCode, MqttErrorCode> = new Map([
  [ReasonCode.badUserNameOrPassword, 'NOT_AUTHORIZED'],
  [ReasonCode.notAuthorized, 'NOT_AUTHORIZED'],
  [ReasonCode.banned, 'NOT_AUTHORIZED'],
  [ReasonCode.quotaExceeded, 'QUOTA_EXCEEDED'],
  [ReasonCode.messageRateTooHigh, 'RATE_EXCEEDED'],
  [ReasonCode.topicNameInvalid, 'TOPIC_NAME_INVALID'],
  [ReasonCode.unsupportedProtocolVersion, 'UNSUPPORTED_PROTOCOL_VERSION'],
]);

const REMEDIES: Partial<Record<MqttErrorCode, string>> = {
  NOT_AUTHORIZED: '; check the login and its permissions',
  QUOTA_EXCEEDED: '; if this persists, ask the operator of the server',
  UNSUPPORTED_PROTOCOL_VERSION: '; the client needs a RobustMQ server',
};

/** Returns the error for a CONNACK, SUBACK or PUBACK with a failure. */
export function refusal(what: string, reasonCode: ReasonCode, properties: Properties | undefined): MqttError {
  const code = ERROR_CODES.get(reasonCode) ?? 'REQUEST_REFUSED';
  const why = properties?.reasonString ?? describeReason(reasonCode);
  return new MqttError(code, `the server refused ${what}: ${why}${REMEDIES[code] ?? ''}`, { reasonCode });
}

const toError = (why: string, reasonCode?: ReasonCode): MqttError =>
  new MqttError('CONNECTION_CLOSED', why, reasonCode === undefined ? {} : { reasonCode });

export class ServerConnector {
  readonly #options: ConnectOptions;
  readonly #network: Network;
  /** An address moves to the end when it fails, so that a dead broker delays only one attempt. */
  readonly #urls: Set<URL>;

  /** Errors: INVALID_ARGUMENT. */
  constructor(options: ConnectOptions, network: Network) {
    const { url, username, password, tls } = options;
    const urls: readonly unknown[] = Array.isArray(url) && url.length > 0 ? url : [url];
    this.#urls = new Set(urls.map((one) => parseUrl(check.string('url', one), tls !== undefined)));
    if (username !== undefined) check.string('username', username);
    if (password !== undefined && typeof password !== 'function' && typeof password !== 'string')
      throw new MqttError('INVALID_ARGUMENT', 'password must be a string, or a function that returns one');
    this.#options = options;
    this.#network = network;
  }

  /** Whether a retry after a refused login may use a different password. */
  get hasPasswordFunction(): boolean {
    return typeof this.#options.password === 'function';
  }

  open(request: OpenRequest): Promise<Opened> {
    setMaxListeners(0, request.signal); // each address adds a few abort listeners
    const attempt = (url: URL): Promise<Opened> =>
      this.#openAt(url, request).catch((error: unknown) => {
        if (!request.signal.aborted) this.#moveToEnd(url);
        throw error;
      });
    const addresses = Array.from(this.#urls, (url) => [url.href, url] as const);
    const opened = tryEachAddress(addresses, attempt, (errors, message) => {
      const known = errors.filter((error) => error instanceof MqttError);
      // Prefer a server's refusal as the cause: it is more informative than an unreachable address.
      const cause = known.find(({ code }) => code !== 'CONNECTION_CLOSED') ?? known[0];
      const names = addresses.map(([name]) => name).join(', ');
      const options = { cause: cause ?? errors[0], ...(cause && { reasonCode: cause.reasonCode }) };
      return new MqttError(cause?.code ?? 'CONNECTION_CLOSED', `cannot connect to ${names}: ${message}`, options);
    });
    return keepProcessAliveFor(this.#network.clock, opened);
  }

  #moveToEnd(url: URL): void {
    this.#urls.delete(url);
    this.#urls.add(url);
  }

  async #openAt(url: URL, request: OpenRequest): Promise<Opened> {
    const { clientId, properties, events, signal } = request;
    const renewal = this.hasPasswordFunction ? request.renewal : undefined;
    const { clock, dial } = this.#network;
    signal.throwIfAborted();
    const password = this.#options.password === undefined ? undefined : await this.#password(signal);
    const tls = checkedTls(await this.#valueOfOption('tls', this.#options.tls, signal));
    const stream = await dial(url, { tls, signal }).catch((cause: unknown) => {
      throw new MqttError('CONNECTION_CLOSED', `${errorMessage(cause)}${adviceFor(cause)}`, { cause });
    });
    let isAccepted = false;
    const closed = new AbortController();
    const onClosed = (why: MqttError, disconnectProperties?: Properties): void => {
      closed.abort();
      if (!isAccepted) return;
      this.#moveToEnd(url);
      events.onClosed(why, disconnectProperties);
    };
    const deps = { clock, peer: 'the server', events: { ...events, onClosed }, toError };
    const connection = new ClientConnection(stream, 5, deps);
    try {
      const connack = await connection.connect({
        protocolVersion: 5,
        clientId,
        cleanStart: true,
        keepAlive: KEEP_ALIVE_SECONDS,
        will: undefined,
        username: this.#options.username,
        password,
        properties: renewal ? { ...properties, authenticationMethod: RENEWAL_METHOD } : properties,
        bridge: false,
      });
      const { reasonCode, properties: granted } = connack;
      if (reasonCode !== ReasonCode.success) throw refusal('the connection', reasonCode, granted);
      request.checkConnack?.(connack);
      signal.throwIfAborted();
      connection.assertOpen();
      connection.keepAlive(Math.min(request.pingSeconds, granted?.serverKeepAlive || KEEP_ALIVE_SECONDS));
      isAccepted = true;
      const renew = async () => await connection.reauthenticate(RENEWAL_METHOD, await this.#password(closed.signal));
      if (renewal) void keepLoginRenewed(granted, { clock, signal: closed.signal, renew, ...renewal });
      return { connection, connack };
    } catch (error) {
      connection.close('it was not accepted');
      if (!(error instanceof MqttError)) throw error;
      // This server cannot renew a login.
      if (renewal && error.reasonCode === ReasonCode.badAuthenticationMethod)
        return await this.#openAt(url, { ...request, renewal: undefined });
      if (error.code !== 'CONNECTION_CLOSED') throw error;
      throw toError(`${error.message}; check that this is an MQTT port, and whether it requires TLS (mqtts)`);
    }
  }

  async #password(signal: AbortSignal): Promise<Buffer> {
    const password = await this.#valueOfOption('password', this.#options.password, signal);
    if (typeof password === 'string') return Buffer.from(password);
    throw new MqttError('INVALID_ARGUMENT', 'the password function must return a string');
  }

  /** Returns the value of an option that may be a function, which is called with a time limit. */
  async #valueOfOption<Value extends string | object>(
    name: string,
    given: Value | (() => Value | Promise<Value>) | undefined,
    signal: AbortSignal,
  ): Promise<Value | undefined> {
    if (typeof given !== 'function') return given;
    const result = Promise.resolve()
      .then(() => given() as Value | Promise<Value>) // a Value is never a function
      .catch((cause: unknown) => {
        throw new MqttError('CONNECTION_CLOSED', `the ${name} function failed: ${errorMessage(cause)}`, { cause });
      });
    let removeAbortListener = (): void => {};
    const aborted = new Promise<void>((resolve) => {
      removeAbortListener = onAbort(signal, resolve);
    });
    const waited = waitAtMost(this.#network.clock, CREDENTIALS_MS_MAX, Promise.race([result, aborted]));
    if ((await waited.finally(removeAbortListener)) === 'late')
      throw toError(`the ${name} function did not return within ${CREDENTIALS_MS_MAX / 1000} seconds`);
    signal.throwIfAborted();
    return await result;
  }
}

function parseUrl(text: string, hasTls: boolean): URL {
  const refuse = (why: string): MqttError =>
    new MqttError('INVALID_ARGUMENT', `the url ${JSON.stringify(maskUrl(text))} ${why}`);
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !isMqttUrl(url) || url.hostname === '' || url.hostname.includes(','))
    throw refuse('is not valid: use the form mqtts://mqtt.example.com, and an array for several addresses');
  if (url.username !== '' || url.password !== '')
    throw refuse('contains a login: use the options username and password');
  if (hasTls && url.protocol !== 'mqtts:' && url.protocol !== 'wss:')
    throw refuse('is not encrypted, although the option tls is set: use mqtts:// or wss://');
  return url;
}

/** Rejects a file name in place of PEM text, which Node would silently ignore in `ca`. */
function checkedTls(tls: ConnectionOptions | undefined): ConnectionOptions | undefined {
  if (tls === undefined) return undefined;
  check.object('tls', tls);
  const name = PEM_OPTIONS.find((one) => typeof tls[one] === 'string' && !tls[one].includes('-----BEGIN'));
  if (name === undefined) return tls;
  throw new MqttError('INVALID_ARGUMENT', `tls.${name} is not PEM: pass the content of the file, not its name`);
}

const adviceFor = (error: unknown): string =>
  /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/.test(String(Object(error).code))
    ? "; set tls.ca to the server's CA certificate"
    : '';
