// Turns the request of a WebSocket into a client that speaks MQTT through it, on a server of this broker or of the
// embedding program.

import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { originForm } from '@robustmq/stdx/origin-form';
import { WebSocketServer } from 'ws';
import { forwardedClient } from './forwarded-client.js';
import type { Accept, OpenListenerDeps } from './listener.js';
import { withCertificate } from './tcp-listener.js';
import { sayUntrusted } from './tls-refusals.js';
import type { PeerAddress } from './transport.js';
import type { TrustedAddresses } from './trusted-addresses.js';
import { type WebSocketCarrier, WebSocketTransport } from './websocket-transport.js';

export interface UpgradeOptions extends Pick<WebSocketCarrier, 'strangerBytesMax' | 'onTooLarge'> {
  /**
   * The path of the URL, with or without a slash behind it. Clients that name none ask for `/`, and get in; others are
   * told.
   */
  readonly path: string;
  /**
   * Values of the Origin header that are let in; undefined lets every page connect. Programs send none and always may.
   */
  readonly origins: readonly string[] | undefined;
  /** HTTP proxies that say in X-Forwarded-For whom they speak for. */
  readonly trustedProxies: TrustedAddresses;
  /** The largest WebSocket message, in bytes. */
  readonly messageBytesMax: number;
}

/** A server's event `upgrade`. */
export interface Upgrade {
  readonly request: IncomingMessage;
  readonly stream: Duplex;
  readonly head: Buffer;
}

/** The names under which browsers and programs ask for MQTT; the second is MQTT 3.1's. [MQTT-6.0.0-3] */
const PROTOCOLS = ['mqtt', 'mqttv3.1'] as const;
/** A WebSocket message is held until it is whole: so many packets of the largest size may be in one. */
const PACKETS_PER_MESSAGE = 4;
/** A message of a WebSocket exceeds the largest packet by no more than this. */
const BEYOND_PACKET_BYTES = 64 * 1024 * 1024;
/** Node reads so much at a time, so that this may come behind a CONNECT before anybody can stop it. */
const READ_BYTES = 64 * 1024;

/** Limits of a WebSocket, so that its packets may have the size of all others. */
export function messageLimits({
  packetBytes: { ofClients, ofStrangers },
  reached,
}: Pick<OpenListenerDeps, 'packetBytes' | 'reached'>): Pick<
  UpgradeOptions,
  'messageBytesMax' | 'strangerBytesMax' | 'onTooLarge'
> {
  const messageBytesMax = Math.min(ofClients * PACKETS_PER_MESSAGE, ofClients + BEYOND_PACKET_BYTES);
  return {
    messageBytesMax,
    strangerBytesMax: ofStrangers + READ_BYTES,
    onTooLarge: ({ address }) =>
      reached.reached('packet_bytes', {
        address,
        why: `more than ${ofStrangers} bytes before CONNACK, or a WebSocket message of more than ${messageBytesMax}`,
      }),
  };
}

/** Takes requests of WebSockets: hands on the clients, and tells the others what is wrong. */
export function upgradesTo(
  accept: Accept,
  options: UpgradeOptions & Pick<OpenListenerDeps, 'refusals' | 'clock'>,
): (upgrade: Upgrade, direct: PeerAddress) => void {
  const { refusals, clock, strangerBytesMax, onTooLarge, trustedProxies } = options;
  const sockets = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: options.messageBytesMax,
    perMessageDeflate: false, // a compressed message may be a bomb, and MQTT payloads rarely shrink
    autoPong: false, // the transport answers
    handleProtocols: (offered) => PROTOCOLS.find((name) => offered.has(name)) ?? false, // [MQTT-6.0.0-4]
  });
  return ({ request, stream, head }, from) => {
    const { socket } = request;
    const isTls = socket instanceof TLSSocket;
    const client = forwardedClient(request.headers, { direct: from, trusted: trustedProxies });
    const isOfPage = client.scope === 'loopback' && isForeignPage(request, options.origins);
    const named: PeerAddress = isOfPage
      ? { ...client, scope: 'remote', through: 'a web page of another machine' }
      : client;
    const peer = isTls ? withCertificate(named, socket) : named;
    if (peer === undefined) {
      sayUntrusted(refusals, { socket, peer: named });
      refuse(stream, UNTRUSTED);
      return;
    }
    const refusal = refusalOf(request, options);
    if (refusal !== undefined) {
      const { url } = request;
      refusals.say({ address: peer.address, url }, `a WebSocket was refused: ${refusal.why}`);
      refuse(stream, refusal);
      return;
    }
    const mayBeProxied = client !== from || from.scope === 'loopback';
    const kind = isTls ? 'wss' : 'ws';
    const carrier = { kind, peer, mayBeProxied, stream, clock, strangerBytesMax, onTooLarge } as const;
    sockets.handleUpgrade(request, stream, head, (socket) => accept(new WebSocketTransport(socket, carrier)));
  };
}

/**
 * Hosts of this machine: `*.localhost` never leads elsewhere, and `0.0.0.0` is what some servers print as their
 * address.
 */
const HERE = /^(?:(?:.+\.)?localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])$/;

/**
 * Whether a browser connects for a page of another machine. It may be anybody's, so it is no client of this machine,
 * wherever the browser is; but for pages that were named. Programs send no origin, or that of the address they ask.
 */
function isForeignPage({ headers }: IncomingMessage, allowed: readonly string[] | undefined): boolean {
  const { origin, host } = headers;
  if (origin === undefined || allowed?.includes(origin)) return false;
  if (host !== undefined && origin.endsWith(`://${host}`)) return false; // also `https://::1:8083`, which is no URL
  if (!URL.canParse(origin)) return true; // `null`: a page that has none
  const page = new URL(origin);
  // others are files and programs of this machine: `file://`, `app://.`, `chrome-extension://…`
  const isOfServer = page.protocol === 'http:' || page.protocol === 'https:';
  return isOfServer && !HERE.test(page.hostname) && page.host !== host;
}

interface Refusal {
  readonly status: '400 Bad Request' | '403 Forbidden' | '404 Not Found';
  /** The reason for people who look for the fault, at the client and in the log. */
  readonly why: string;
}

const UNTRUSTED: Refusal = { status: '403 Forbidden', why: 'the client certificate is not trusted here' };

export const notSpokenHere = (path: string): Refusal => ({
  status: '404 Not Found',
  why: `MQTT is spoken at ${path}, and not at the path of this URL`,
});

function refusalOf(request: IncomingMessage, { path, origins }: UpgradeOptions): Refusal | undefined {
  const asked = pathOf(request);
  if (asked !== '/' && withoutSlash(asked) !== withoutSlash(path)) return notSpokenHere(path);
  const { origin } = request.headers;
  if (origins !== undefined && origin !== undefined && !origins.includes(origin))
    return { status: '403 Forbidden', why: 'pages of this origin may not connect' };
  const offered = (request.headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim());
  if (PROTOCOLS.some((name) => offered.includes(name))) return undefined;
  const asks = 'the client has to ask for the WebSocket subprotocol "mqtt" (header Sec-WebSocket-Protocol)';
  return { status: '400 Bad Request', why: asks }; // [MQTT-6.0.0-3]
}

/** The path of a request without its query. */
export function pathOf(request: IncomingMessage): string {
  const [asked = ''] = originForm(request.url).split('?', 1);
  return asked;
}

export function withoutSlash(path: string): string {
  return path.endsWith('/') ? path.slice(0, -1) : path;
}

/** Answers, and closes the socket whether the client closes its half or not. */
export function refuse(stream: Duplex, { status, why }: Refusal): void {
  const body = `${why}\n`;
  const head = `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n`;
  stream.on('error', () => {}); // the client may be gone
  stream.end(`${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`, () => stream.destroy());
}
