import { isIP } from 'node:net';
import { numberInWords } from '@robustmq/stdx/option-ranges';
import { MqttError } from '../protocol/errors.js';
import type { TlsOptions } from './tls-credentials.js';

/**
 * Text. Programs may leave the host out, and may read the host that they have given, where an optional text would be
 * undefined to TypeScript.
 */
// biome-ignore lint/suspicious/noExplicitAny: the only type that an optional member has without undefined
type Host = any;

interface AnyListener {
  /** Default `127.0.0.1`, this machine only, as is `localhost` (127.0.0.1 and ::1); `0.0.0.0` or `::` for everybody. */
  readonly host?: Host;
  readonly port: number;
  /**
   * Addresses and networks of load balancers, such as `10.0.0.0/8`. What connects from there must begin with a
   * header of the PROXY protocol, version 1 or 2, and is taken for the client that the header names. Default: none.
   */
  readonly proxyProtocol?: readonly string[];
  /**
   * `trusted`: where a header of the PROXY protocol, version 2, has the common name of a client certificate that the
   * load balancer has verified, that certificate counts as one that the broker has verified. Default `ignored`.
   */
  readonly proxyCertificates?: 'ignored' | 'trusted';
  /** Connections open through this listener at one time. Default: as many as the node may have. */
  readonly connectionsMax?: number;
}

interface WebSocketListener extends AnyListener {
  /** Default `/mqtt`, where client libraries look. */
  readonly path?: string;
  /** Values of the Origin header that are let in. Default: all, because MQTT over WebSocket carries no cookies. */
  readonly origins?: readonly string[];
  /**
   * Addresses and networks of HTTP proxies such as nginx. The broker takes the addresses of their clients from
   * X-Forwarded-For. Default: none, and the clients of a proxy have the address of that proxy.
   */
  readonly trustedProxies?: readonly string[];
}

export type ListenerOptions =
  | ({ readonly kind: 'tcp' } & AnyListener)
  | ({ readonly kind: 'tls'; readonly tls: TlsOptions } & AnyListener)
  | ({ readonly kind: 'ws' } & WebSocketListener)
  | ({ readonly kind: 'wss'; readonly tls: TlsOptions } & WebSocketListener)
  | QuicListener;

/**
 * Experimental, and slow beside TCP (each small write is a datagram and several turns): for networks that lose packets,
 * or clients that change their address. Needs the package @matrixai/quic. One certificate, no client certificates, no
 * PROXY protocol.
 */
export interface QuicListener {
  readonly kind: 'quic';
  /** The host to bind, as for the other kinds. */
  readonly host?: Host;
  readonly port: number;
  readonly tls: Pick<TlsOptions, 'certificates'>;
  /** The largest number of connections, as for the other kinds. */
  readonly connectionsMax?: number;
}

/** The options with the address that the listener binds. */
export type ResolvedListener = ListenerOptions & { readonly host: string };

/** Only this machine can connect, unless the options say otherwise. */
export const DEFAULT_HOST = '127.0.0.1';

const KINDS: readonly string[] = ['tcp', 'tls', 'ws', 'wss', 'quic'] satisfies ListenerOptions['kind'][];

/**
 * Fills in what is missing. `place` is where the listener stands in the options, and empty for `port` and `host` of the
 * options themselves. Errors: INVALID_OPTION.
 */
export function resolveListener(listener: ListenerOptions, place: string): ResolvedListener {
  const refused = (problem: string) => new MqttError('INVALID_OPTION', problem);
  if (typeof listener !== 'object' || listener === null)
    throw refused(`${place} is ${String(listener)}: an object such as { kind: 'tcp', port: 1883 } is legal`);
  const { kind } = listener;
  const host: unknown = listener.host ?? DEFAULT_HOST;
  const port = portOf(listener.port);
  const prefix = place === '' ? '' : `${place}.`;
  if (!KINDS.includes(kind)) throw refused(`${prefix}kind is ${String(kind)}: ${KINDS.join(', ')} are legal`);
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw refused(
      `${prefix}port is ${numberInWords(listener.port)}: a whole number from 0 (any free port) to 65535 is legal`,
    );
  if (typeof host !== 'string' || !(isIP(host) > 0 || /^[^\s:/[\]]+$/.test(host)))
    throw refused(
      `${prefix}host is ${JSON.stringify(host)}: a name or an address alone, such as ${DEFAULT_HOST}, is legal, and 0.0.0.0 or :: for all`,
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

/** Environment variables hold the digits as a text, and `listen()` of Node takes those as well. */
function portOf(given: unknown): number {
  if (typeof given === 'string' && /^\d+$/.test(given)) return Number(given);
  return typeof given === 'number' ? given : Number.NaN;
}
