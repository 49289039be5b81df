// Serves a gRPC method on the HTTP/2 stream itself. For the link between brokers, that halves the overhead of gRPC, and
// lets the handler reset a stream.

import {
  constants,
  type Http2Server,
  type Http2Session,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import type { Server, ServiceDefinition } from '@grpc/grpc-js';
import { bearerCheck, http2ServersOf } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';

/** A reset that cannot be written in this time closes its connection instead. */
const RESET_MS_MAX = 500;

/** @internal */
export interface RawMethod {
  /** A service definition that contains only this method. */
  readonly service: ServiceDefinition;
  /** Must itself notice a dead caller, and then end or reset the call. */
  handle(call: ServerHttp2Stream, headers: IncomingHttpHeaders, reset: () => void): void;
}

interface RawMethodDeps {
  readonly clock: Clock;
  readonly secrets: readonly string[] | undefined;
}

/**
 * Routes the method's calls to its handler, bypassing grpc-js. A call without one of the `secrets` is left to grpc-js,
 * which refuses it like any other.
 */
export function serveRaw(server: Server, method: RawMethod, { clock, secrets }: RawMethodDeps): void {
  const path = Object.values(method.service)[0]?.path;
  const isAuthorized = secrets ? bearerCheck(secrets) : () => true;
  const listeners = http2ServersOf(server);
  assert(listeners.length > 0, 'grpc-js must keep its listeners in http2Servers');
  for (const listener of listeners) {
    const handlers = listener.listeners('stream');
    const socketOf = trackSockets(listener);
    listener.removeAllListeners('stream').on('stream', (call, headers, flags) => {
      if (headers[':path'] === path && isAuthorized(headers.authorization)) {
        suspendKeepalive(call);
        const socket = socketOf(call);
        method.handle(call, headers, () => reset(call, socket, clock));
      } else for (const handler of handlers) handler.call(listener, call, headers, flags);
    });
  }
}

/**
 * Returns a function that finds the socket of a call, because an HTTP/2 session itself does not let its socket be
 * destroyed during a write.
 */
function trackSockets(listener: Http2Server): (call: ServerHttp2Stream) => Socket | undefined {
  const sockets = new Map<string, Socket>();
  const keyOf = (socket?: Socket) => `${socket?.remoteAddress} ${socket?.remotePort}`;
  listener.on('connection', (socket: Socket) => {
    const key = keyOf(socket);
    sockets.set(key, socket);
    socket.once('close', () => sockets.get(key) === socket && sockets.delete(key));
  });
  return ({ session }) => sockets.get(keyOf(session?.socket));
}

/**
 * Resets the call, and destroys its socket if that takes too long. A reset waits behind the socket's send buffer, which
 * can take a minute on a link that has become slow. The caller would not reconnect meanwhile, because it keeps
 * receiving.
 */
function reset(call: ServerHttp2Stream, socket: Socket | undefined, clock: Clock): void {
  if (call.destroyed) return;
  const timer = clock.setTimer(RESET_MS_MAX, () => socket?.destroy());
  call.once('close', () => timer.cancel()).close(constants.NGHTTP2_CANCEL);
}

/** The open calls of each session whose ping() has been replaced. */
const rawCalls = new WeakMap<Http2Session, Set<ServerHttp2Stream>>();

/**
 * Answers the keepalive pings of grpc-js locally while the call is open. On a slow network, a ping waits behind the
 * call's data, and its timeout would close a connection that works. grpc-js has no such option for one connection.
 */
function suspendKeepalive(call: ServerHttp2Stream): void {
  const { session } = call;
  if (session === undefined) return;
  const calls = rawCalls.get(session) ?? new Set();
  calls.add(call.once('close', () => calls.delete(call)));
  if (rawCalls.has(session)) return;
  rawCalls.set(session, calls);
  const { ping } = session;
  Reflect.set(session, 'ping', (done: (error: Error | null) => void): boolean => {
    if (![...calls].some(({ writable }) => writable)) return Reflect.apply(ping, session, [done]);
    queueMicrotask(() => done(null));
    return true;
  });
}
