import { isIP } from 'node:net';
import { numberInWords } from '@robustmq/stdx/option-ranges';
import { checkOption, MqttError } from '../../protocol/errors.js';
import type { TlsOptions } from './tls-credentials.js';

/**
 * A string. It is typed `any` so that applications can omit the host and also read it back without handling undefined.
 * @internal
 */
// biome-ignore lint/suspicious/noExplicitAny: the only type that an optional member has without undefined
type Host = any;

/** Overrides the broker's `auth` options for one listener. */
export interface ListenerAuth {
  /** Default: as in the broker's `auth`. */
  readonly anonymous?: 'loopback' | 'everywhere' | 'nowhere' | undefined;
  /** Only the users in this file can log in with a password on this listener. Default: the broker's users. */
  readonly passwordFile?: string | undefined;
  /** Default: as in the broker's `auth`. Setting: `mqtt.listeners.NAME.auth.certificate_username`. */
  readonly certificate?: 'none' | 'common_name' | 'alternative_name' | undefined;
  /** Default: as in the broker's `auth`. Setting: `mqtt.listeners.NAME.auth.psk_username`. */
  readonly psk?: 'none' | 'identity' | undefined;
  /**
   * The built-in methods of this listener, which may omit configured ones. Authenticators in `hooks` still apply.
   * Default: as in the broker's `auth`.
   */
  readonly order?: readonly ('certificate' | 'jwt' | 'password' | 'http')[] | undefined;
}

export interface CommonListenerOptions {
  /** Identifies the listener in messages and metrics, and must be unique. Default: its kind. */
  readonly name?: string | undefined;
  /** Default: the broker's `auth`. */
  readonly auth?: ListenerAuth | undefined;
}

export interface TcpListenerOptions extends CommonListenerOptions {
  /**
   * Default `127.0.0.1`, which accepts only local connections, as does `localhost` (127.0.0.1 and ::1). Use `0.0.0.0`
   * or `::` for all interfaces. Setting: `mqtt.listeners.NAME.bind`.
   */
  readonly host?: Host;
  /** Setting: `mqtt.listeners.NAME.bind`. */
  readonly port: number;
  /**
   * Addresses and networks of load balancers, such as `10.0.0.0/8`. Their connections must start with a PROXY protocol
   * header (version 1 or 2), which supplies the client address. Default: none.
   */
  readonly proxyProtocol?: readonly string[];
  /**
   * With `trusted`, the common name in a PROXY version 2 header counts as a verified client certificate. The header
   * must state that the load balancer verified the certificate. Default `ignored`.
   */
  readonly proxyCertificates?: 'ignored' | 'trusted';
  /**
   * Maximum concurrent connections on this listener. Default: the node's limit. Setting:
   * `mqtt.listeners.NAME.max_connections`.
   */
  readonly connectionsMax?: number;
}

export interface WebSocketListenerOptions extends TcpListenerOptions {
  /** Default `/mqtt`, which client libraries expect. */
  readonly path?: string;
  /** Allowed values of the Origin header. Default: all, because MQTT over WebSocket does not use cookies. */
  readonly origins?: readonly string[];
  /**
   * Addresses and networks of HTTP proxies such as nginx, whose X-Forwarded-For header is trusted for the client
   * address. Default: none, so proxied clients have the proxy's address.
   */
  readonly trustedProxies?: readonly string[];
}

/** The setting for `kind` is `mqtt.listeners.NAME.protocol`. */
export type ListenerOptions =
  | ({ readonly kind: 'tcp' } & TcpListenerOptions)
  | ({ readonly kind: 'tls'; readonly tls: TlsOptions } & TcpListenerOptions)
  | ({ readonly kind: 'ws' } & WebSocketListenerOptions)
  | ({ readonly kind: 'wss'; readonly tls: TlsOptions } & WebSocketListenerOptions)
  | QuicListenerOptions;

/**
 * An experimental listener for lossy networks and for clients whose address changes. It is slower than TCP, because
 * each small write takes a datagram and several event-loop iterations. Requires the package @matrixai/quic. Supports a
 * single certificate, and neither client certificates nor the PROXY protocol.
 */
export interface QuicListenerOptions extends CommonListenerOptions {
  readonly kind: 'quic';
  /** The host to bind, as for the other kinds. Default `127.0.0.1`. Setting: `mqtt.listeners.quic.bind`. */
  readonly host?: Host;
  /** Setting: `mqtt.listeners.quic.bind`. */
  readonly port: number;
  readonly tls: Pick<TlsOptions, 'certificates'>;
  /**
   * Maximum concurrent connections, as for the other kinds. Default: `limits.connectionsMax`. Setting:
   * `mqtt.listeners.quic.max_connections`.
   */
  readonly connectionsMax?: number;
}

/** Listener options with the default host applied. */
export type ResolvedListener = ListenerOptions & { readonly host: string };

/** By default only local clients can connect. */
export const DEFAULT_HOST = '127.0.0.1';

const KINDS: readonly string[] = ['tcp', 'tls', 'ws', 'wss', 'quic'] satisfies ListenerOptions['kind'][];

/**
 * Validates the options and applies defaults. `place` is the listener's option path for error messages, and is empty
 * for the top-level `port` and `host`. Errors: INVALID_OPTION.
 */
export function resolveListener(listener: ListenerOptions, place: string): ResolvedListener {
  const refused = (problem: string) => new MqttError('INVALID_OPTION', problem);
  if (typeof listener !== 'object' || listener === null)
    throw refused(`${place} is ${String(listener)}: expected an object such as { kind: 'tcp', port: 1883 }`);
  const { kind } = listener;
  const host: unknown = listener.host ?? DEFAULT_HOST;
  const port = portOf(listener.port);
  const prefix = place === '' ? '' : `${place}.`;
  if (!KINDS.includes(kind)) throw refused(`${prefix}kind is ${String(kind)}: expected one of ${KINDS.join(', ')}`);
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw refused(
      `${prefix}port is ${numberInWords(listener.port)}: expected an integer from 0 (any free port) to 65535`,
    );
  if (typeof host !== 'string' || !(isIP(host) > 0 || /^[^\s:/[\]]+$/.test(host)))
    throw refused(
      `${prefix}host is ${JSON.stringify(host)}: expected only a name or an address, such as ${DEFAULT_HOST}, or 0.0.0.0 or :: for all interfaces`,
    );
  if (kind === 'tls' || kind === 'wss' || kind === 'quic') {
    const certificates: unknown = listener.tls?.certificates;
    const hasKeys = listener.kind !== 'quic' && listener.tls?.pskFile !== undefined;
    if (hasKeys && certificates === undefined)
      return { ...listener, host, port, tls: { ...listener.tls, certificates: [] } };
    if (!Array.isArray(certificates) || (certificates.length === 0 && !hasKeys))
      throw refused(
        `${prefix}tls is missing: { certificates: [{ cert: 'cert.pem', key: 'key.pem' }] } is needed for ${kind}`,
      );
  }
  return { ...listener, host, port };
}

/** Also accepts a string of digits, as from an environment variable, like Node's `listen()`. */
function portOf(given: unknown): number {
  if (typeof given === 'string' && /^\d+$/.test(given)) return Number(given);
  return typeof given === 'number' ? given : Number.NaN;
}

/** Resolves all listeners. Each one with `auth` gets a name, by which its policy is found. Errors: INVALID_OPTION. */
export function resolveListeners(given: readonly ListenerOptions[]): ResolvedListener[] {
  const names = new Set<string>();
  return given.map((options, index) => {
    const place = `listeners[${index}]`;
    const listener = resolveListener(checkOption.object(place, options), place);
    const { name = listener.auth && place } = listener;
    if (name === undefined) return listener;
    if (names.has(name))
      throw new MqttError('INVALID_OPTION', `${place}.name is "${name}", as that of another listener`);
    names.add(name);
    return { ...listener, name };
  });
}
