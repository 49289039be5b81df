// MQTT over WebSocket on the port of a web application, whose server stays its own.
//
//   - Requests for other paths belong to others: a development server, another protocol. They are answered here only
//     where nobody else listens for them, and once, however many paths are ours.
//   - A web application often stands behind a proxy on the same machine. Who comes through one is not on this machine,
//     whatever its address says.

import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { MqttError } from '../protocol/errors.js';
import type { Accept, OpenListenerDeps } from './listener.js';
import { peerOfSocket } from './socket-acceptor.js';
import { TrustedAddresses } from './trusted-addresses.js';
import { messageLimits, notSpokenHere, pathOf, refuse, upgradesTo, withoutSlash } from './websocket-upgrade.js';

/**
 * A server of node:http or node:https; that of Fastify is `app.server`, that of Express what `app.listen()` returns.
 */
export type WebServer = Pick<Server, 'on' | 'off' | 'listenerCount' | 'address'>;

export interface AttachOptions {
  /** The path of the URL where MQTT is spoken. Default `/mqtt`, where client libraries look. */
  readonly path?: string;
  /** Values of the Origin header that are let in. Default: all, because MQTT over WebSocket carries no cookies. */
  readonly origins?: readonly string[];
  /**
   * Addresses and networks of HTTP proxies such as nginx. The broker takes the addresses of their clients from
   * X-Forwarded-For. Default: none, and the clients of a proxy have the address of that proxy.
   */
  readonly trustedProxies?: readonly string[];
}

type Deps = Pick<OpenListenerDeps, 'refusals' | 'packetBytes' | 'reached' | 'clock'>;

const taken = new WeakMap<WebServer, Set<string>>();

/** Serves MQTT at a path of the server until the function that is returned is called. Errors: INVALID_OPTION. */
export function attachTo(
  server: WebServer,
  options: AttachOptions,
  deps: Deps & { readonly accept: Accept },
): () => void {
  const { path = '/mqtt', origins } = options;
  if (typeof path !== 'string' || !path.startsWith('/'))
    throw new MqttError(
      'INVALID_OPTION',
      `the path of attachWebSocket() is ${String(path)}: one such as /mqtt is legal`,
    );
  if (!isWebServer(server))
    throw new MqttError(
      'INVALID_OPTION',
      'attachWebSocket() takes a server of node:http or node:https: app.server of Fastify, and of Express what app.listen() returns',
    );
  const asked = withoutSlash(path);
  const paths = taken.get(server) ?? new Set();
  if (paths.has(asked))
    throw new MqttError(
      'INVALID_OPTION',
      `a broker is attached to ${path} of this server: close it first, or choose another path`,
    );
  taken.set(server, paths.add(asked));
  const trustedProxies = new TrustedAddresses(options.trustedProxies ?? []);
  const { refusals, clock } = deps;
  const take = upgradesTo(deps.accept, { ...messageLimits(deps), path, origins, trustedProxies, refusals, clock });
  const onUpgrade = (request: IncomingMessage, stream: Duplex, head: Buffer): void => {
    const wanted = withoutSlash(pathOf(request));
    if (wanted === asked) {
      request.socket.setKeepAlive(false); // it would end a connection before the MQTT keep alive does
      take({ request, stream, head }, peerOfSocket(request.socket));
    } else if (!paths.has(wanted) && server.listenerCount('upgrade') === paths.size) {
      const [first] = paths; // nobody else answers, and one of ours does
      if (first === asked) refuse(stream, notSpokenHere([...paths].map((one) => one || '/').join(' and ')));
    }
  };
  server.on('upgrade', onUpgrade);
  return () => {
    server.off('upgrade', onUpgrade);
    paths.delete(asked);
  };
}

/** An application of Express has on() as well, and never says `upgrade`. */
function isWebServer(server: unknown): server is WebServer {
  if (typeof server !== 'object' || server === null) return false;
  return ['on', 'off', 'listenerCount', 'address'].every((name) => typeof Reflect.get(server, name) === 'function');
}
