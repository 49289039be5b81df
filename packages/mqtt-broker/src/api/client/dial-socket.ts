// Opens the transport to a broker: mqtt://, mqtts://, ws:// or wss://. Rejects with the errors of Node's sockets.

import { connect, isIP, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';

const DEFAULT_PORTS: Readonly<Record<string, number>> = { 'mqtt:': 1883, 'mqtts:': 8883, 'ws:': 80, 'wss:': 443 };
const CONNECT_TIMEOUT_MS = 10_000;
const TCP_KEEP_ALIVE_MS = 60_000;

export interface DialOptions {
  /** Without them, the connection is not encrypted. */
  readonly tls?: ConnectionOptions | undefined;
  /** Destroys the connection. */
  readonly signal?: AbortSignal | undefined;
  /** The option of `socket.connect()`. Default: that of the process. */
  readonly autoSelectFamilyAttemptTimeout?: number;
}

export const isMqttUrl = ({ protocol }: URL): boolean => protocol in DEFAULT_PORTS;

/** The scheme of the URL decides whether the `tls` options are used. */
export async function dialUrl(url: URL, { tls: given = {}, signal, ...tcp }: DialOptions): Promise<Duplex> {
  const { protocol, hostname, port: portText, href } = url;
  const port = portText === '' ? (DEFAULT_PORTS[protocol] ?? 0) : Number(portText);
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  const tls = protocol === 'mqtts:' || protocol === 'wss:' ? given : undefined;
  if (protocol !== 'ws:' && protocol !== 'wss:') return await dialSocket({ host, port }, { tls, signal, ...tcp });
  const { createWebSocketStream, WebSocket } = await import('ws');
  const options = {
    handshakeTimeout: CONNECT_TIMEOUT_MS,
    ...tcp,
    ...(signal && { signal }),
    ...(tls && withServerName(host, tls)),
  };
  const socket = new WebSocket(href, 'mqtt', options);
  let transport: Socket | undefined;
  socket.once('upgrade', (response) => {
    transport = response.socket;
  });
  await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
  // The stream emits only whole WebSocket messages, which would hide the progress of a large one.
  return Object.defineProperty(createWebSocketStream(socket), 'bytesRead', { get: () => transport?.bytesRead });
}

export async function dialSocket(
  { host, port }: { readonly host: string; readonly port: number },
  { tls, signal, ...tcp }: DialOptions,
): Promise<Duplex> {
  const target = { host, port, ...tcp, ...(signal && { signal }) };
  const socket = tls === undefined ? connect(target) : connectTls({ ...withServerName(host, tls), ...target });
  await opened(socket, tls === undefined ? 'connect' : 'secureConnect');
  return socket.setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS).setTimeout(0);
}

/** Adds the name for SNI, which must not be an IP address. */
const withServerName = (host: string, tls: ConnectionOptions): ConnectionOptions =>
  isIP(host) === 0 ? { servername: host, ...tls } : tls;

function opened(socket: Socket, event: 'connect' | 'secureConnect'): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.setTimeout(CONNECT_TIMEOUT_MS, () =>
      socket.destroy(new Error(`no connection within ${CONNECT_TIMEOUT_MS / 1000} seconds`)),
    );
    socket.once(event, resolve).once('error', reject);
  });
}
