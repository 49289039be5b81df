// Serves MQTT over WebSocket on a web application's existing HTTP server.
//
//   - Upgrade requests for other paths are left to other handlers, such as a development server. If there is no other
//     handler they are rejected here, exactly once even if several paths are attached.
//   - A web application often runs behind a proxy on the same machine. A proxied client is treated as remote regardless
//     of its address.

import { EventEmitter } from 'node:events';
import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { processWide } from '@robustmq/stdx/module-copies';
import { check, checkStrings, MqttError } from '../../protocol/errors.js';
import type { Accept, OpenListenerDeps } from './listener-interface.js';
import { peerOfSocket } from './socket-acceptor.js';
import { TrustedAddressSet } from './trusted-address-set.js';
import { messageLimits, notSpokenHere, pathOf, refuse, upgradesTo, withoutSlash } from './websocket-upgrade.js';

/** A node:http or node:https server, such as Fastify's `app.server` or the result of Express's `app.listen()`. */
export type WebServer = Pick<Server, 'on' | 'off' | 'listenerCount' | 'address'>;

export interface AttachOptions {
  /** The URL path for MQTT. Default `/mqtt`, which client libraries expect. */
  readonly path?: string;
  /** Allowed values of the Origin header. Default: all, because MQTT over WebSocket does not use cookies. */
  readonly origins?: readonly string[];
  /**
   * Addresses and networks of HTTP proxies such as nginx, whose X-Forwarded-For header is trusted for the client
   * address. Default: none, so proxied clients have the proxy's address.
   */
  readonly trustedProxies?: readonly string[];
  /**
   * Whether to hide requests for `path` from the server's other `upgrade` listeners. Set it if one of them closes the
   * requests that it does not know, as a `WebSocketServer` of `ws` does. Default: only beside `@fastify/websocket`.
   */
  readonly exclusive?: boolean;
}

type Deps = Pick<OpenListenerDeps, 'refusals' | 'packetBytes' | 'limitReporter' | 'clock'>;

const taken = processWide('attachedPaths', () => new WeakMap<WebServer, Set<string>>());

/** Serves MQTT at a path of the server. Returns a function that detaches it. Errors: INVALID_OPTION. */
export function attachTo(
  server: WebServer,
  options: AttachOptions,
  deps: Deps & { readonly accept: Accept },
): () => void {
  const { path = '/mqtt', origins, exclusive } = check.object('options', options);
  check.known('attachWebSocket()', options, ['path', 'origins', 'trustedProxies', 'exclusive']);
  if (origins !== undefined && typeof origins !== 'string') checkStrings('origins', origins);
  check.boolean('exclusive', exclusive ?? false);
  checkStrings('trustedProxies', options.trustedProxies ?? []);
  const trustedProxies = new TrustedAddressSet(options.trustedProxies ?? []);
  if (typeof path !== 'string' || !path.startsWith('/'))
    throw new MqttError(
      'INVALID_OPTION',
      `the path of attachWebSocket() is ${String(path)}: expected a path such as /mqtt`,
    );
  if (!isWebServer(server))
    throw new MqttError(
      'INVALID_OPTION',
      'attachWebSocket() takes a server of node:http or node:https: app.server in Fastify, or the result of app.listen() in Express',
    );
  const asked = withoutSlash(path);
  const paths = attachedPaths(server);
  if (paths.has(asked))
    throw new MqttError(
      'INVALID_OPTION',
      `a broker is attached to ${path} of this server: close it first, or choose another path`,
    );
  paths.add(asked);
  const { refusals, clock } = deps;
  const upgrade = { ...messageLimits(deps), path, origins, trustedProxies, refusals, clock };
  const take = upgradesTo(deps.accept, upgrade);
  const onUpgrade = (request: IncomingMessage, stream: Duplex, head: Buffer): void => {
    const wanted = withoutSlash(pathOf(request));
    if (wanted === asked) {
      request.socket.setKeepAlive(false); // TCP keepalive could fire before the MQTT keep alive
      take({ request, stream, head }, peerOfSocket(request.socket));
    } else if (!paths.has(wanted) && server.listenerCount('upgrade') === paths.size) {
      const [first] = paths; // no other handler exists, so the first attached path rejects the request
      if (first === asked) refuse(stream, notSpokenHere([...paths].map((one) => one || '/').join(' and ')));
    }
  };
  server.on('upgrade', onUpgrade);
  const isExclusive = (request: IncomingMessage): boolean =>
    withoutSlash(pathOf(request)) === asked && (exclusive ?? hasFastifyWebSocket(server));
  const restore = divertUpgrades(server, isExclusive, onUpgrade);
  return () => {
    restore();
    server.off('upgrade', onUpgrade);
    paths.delete(asked);
  };
}

/**
 * Once a server has an `upgrade` listener, Node passes it every request that offers an upgrade, such as the `h2c` of
 * Java's HttpClient. So the first call leaves other protocols to the application's routes, unless it listens too. That
 * needs Node 22.21 or 24.9.
 */
function attachedPaths(server: WebServer): Set<string> {
  const known = taken.get(server);
  if (known !== undefined) return known;
  const paths = new Set<string>();
  taken.set(server, paths);
  const shouldUpgrade: unknown = Reflect.get(server, 'shouldUpgradeCallback');
  if (typeof shouldUpgrade === 'function')
    Reflect.set(server, 'shouldUpgradeCallback', (request: IncomingMessage): unknown => {
      const isForApplication =
        paths.size > 0 &&
        server.listenerCount('upgrade') === paths.size &&
        request.headers.upgrade?.toLowerCase() !== 'websocket';
      return !isForApplication && shouldUpgrade.call(server, request);
    });
  return paths;
}

/**
 * `@fastify/websocket` passes every upgrade to `fastify.routing()`, which answers 404 and closes the socket. The plug-in
 * leaves no mark on the server, so its listener is recognized by that call. Requests are not hidden from listeners in
 * general, because an application may use one to refuse clients.
 */
function hasFastifyWebSocket(server: WebServer): boolean {
  const listeners = server instanceof EventEmitter ? server.listeners('upgrade') : [];
  return listeners.some((listener) => String(listener).includes('.routing('));
}

/**
 * Passes the selected upgrades to `onUpgrade` alone. Node cannot stop an event between two listeners, so this wraps
 * emit(). Returns a function that undoes it.
 */
function divertUpgrades(
  server: WebServer,
  isSelected: (request: IncomingMessage) => boolean,
  onUpgrade: (request: IncomingMessage, stream: Duplex, head: Buffer) => void,
): () => void {
  if (!(server instanceof EventEmitter)) return () => {};
  const { emit } = server;
  let isActive = true;
  const divert = (event: unknown, ...values: unknown[]): boolean => {
    const upgrade = values as Parameters<typeof onUpgrade>; // used only for that event
    if (!isActive || event !== 'upgrade' || !isSelected(upgrade[0]))
      return Reflect.apply(emit, server, [event, ...values]);
    onUpgrade(...upgrade);
    return true;
  };
  server.emit = divert;
  return () => {
    isActive = false; // a later wrapper still calls this one
    if (server.emit === divert) server.emit = emit;
  };
}

/** Returns whether this is a real server. An Express app also has on(), but never emits `upgrade`. */
function isWebServer(server: unknown): server is WebServer {
  if (typeof server !== 'object' || server === null) return false;
  return ['on', 'off', 'listenerCount', 'address'].every((name) => typeof Reflect.get(server, name) === 'function');
}
