// Opens the transport to a broker: mqtt://, mqtts://, ws:// or wss://. Certificate files are read for each connection,
// so that a renewed certificate applies from the next one.

import { connect, isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { maskUrl } from '@robustmq/stdx/url-secrets';
import { readTlsFiles, type TlsFiles } from '../contract/tls-files.js';
import { BridgeError } from '../errors.js';

export interface TlsOptions extends TlsFiles {
  /** The ALPN protocol name for mqtts. */
  readonly alpn?: string | undefined;
}

export type Dial = (url: string, files: TlsOptions) => Promise<Duplex>;

const PORTS: Readonly<Record<string, number>> = { 'mqtt:': 1883, 'mqtts:': 8883, 'ws:': 80, 'wss:': 443 };
const CONNECT_MS = 10_000;
const TCP_KEEP_ALIVE_MS = 60_000;

/** Whether the URL has an MQTT scheme. Throws INVALID_URL if it cannot be parsed. */
export function isBrokerUrl(url: string): boolean {
  return parse(url).protocol in PORTS;
}

function parse(url: string): URL {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  const shown = JSON.stringify(maskUrl(url));
  // If a password contains `#`, `/` or `?`, the URL is unparsable or its username is parsed as the host.
  const isCutShort = parsed === undefined || parsed.hostname === '' || hasStrayAt(parsed);
  if (parsed?.password || (isCutShort && /:(?!\/\/).*@/s.test(url)))
    throw new BridgeError(
      'INVALID_URL',
      `${shown} contains a password: use the username and password settings instead`,
    );
  if (parsed === undefined || parsed.hostname === '')
    throw new BridgeError('INVALID_URL', `${shown} is not a valid URL: use the form mqtts://mqtt.example.com`);
  return parsed;
}

/**
 * Whether the URL has an unexpected `@`. It is legal in the path and query of a web URL, and in database parameters.
 */
function hasStrayAt({ protocol, pathname, search, hash }: URL): boolean {
  if (/^(http|ws)s?:$/.test(protocol)) return hash.includes('@');
  return `${pathname}${search.replace(/=[^&]*/g, '')}${hash}`.includes('@');
}

/** Errors: UNREACHED, INVALID_URL. */
export const dial: Dial = async (url, files) => {
  const { protocol, hostname, port: written, href } = parse(url);
  const port = written === '' ? (PORTS[protocol] ?? 0) : Number(written); // isBrokerUrl() excludes other schemes
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  const tls = protocol === 'mqtts:' || protocol === 'wss:' ? files : undefined;
  if (protocol !== 'ws:' && protocol !== 'wss:') return await dialSocket({ host, port }, tls);
  try {
    return await dialWebSocket(href, tls && (await optionsOf(host, tls)));
  } catch (error) {
    throw new BridgeError('UNREACHED', errorMessage(error), { cause: error });
  }
};

/** Opens a TCP connection, with TLS if `tls` is set. Errors: UNREACHED. */
export async function dialSocket(
  { host, port }: { readonly host: string; readonly port: number },
  tls: TlsOptions | undefined,
): Promise<Duplex> {
  try {
    const options = tls && { ...(await optionsOf(host, tls)), ...(tls.alpn && { ALPNProtocols: [tls.alpn] }) };
    const socket = options === undefined ? connect({ host, port }) : connectTls({ ...options, host, port });
    await opened(socket, options === undefined ? 'connect' : 'secureConnect');
    return socket.setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS).setTimeout(0);
  } catch (error) {
    throw new BridgeError('UNREACHED', errorMessage(error), { cause: error });
  }
}

async function optionsOf(host: string, files: TlsFiles): Promise<ConnectionOptions> {
  return { ...(isIP(host) === 0 ? { servername: host } : {}), ...(await readTlsFiles(files)) };
}

async function dialWebSocket(url: string, tls: ConnectionOptions | undefined): Promise<Duplex> {
  const { createWebSocketStream, WebSocket } = await import('ws');
  const socket = new WebSocket(url, 'mqtt', { handshakeTimeout: CONNECT_MS, ...tls });
  await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
  return createWebSocketStream(socket);
}

function opened(socket: ReturnType<typeof connect>, event: 'connect' | 'secureConnect'): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.setTimeout(CONNECT_MS, () => socket.destroy(new Error(`no connection within ${CONNECT_MS / 1000} seconds`)));
    socket.once(event, resolve).once('error', reject);
  });
}
