// Serves a gRPC method on the HTTP/2 stream itself. For the link between brokers, that halves the overhead of gRPC, and
// lets the handler reset a stream.

import type { Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Server, ServiceDefinition } from '@grpc/grpc-js';
import { bearerCheck, http2ServersOf } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';

/** @internal */
export interface RawMethod {
  /** Has only this method. */
  readonly service: ServiceDefinition;
  /** Must itself notice a dead caller, and then end or reset the call. */
  handle(call: ServerHttp2Stream, headers: IncomingHttpHeaders): void;
}

/** A call without one of the `secrets` goes on to grpc-js, which refuses it like any other. */
export function serveRaw(server: Server, method: RawMethod, secrets: readonly string[] | undefined): void {
  const path = Object.values(method.service)[0]?.path;
  const isAuthorized = secrets ? bearerCheck(secrets) : () => true;
  const listeners = http2ServersOf(server);
  assert(listeners.length > 0, 'grpc-js must keep its listeners in http2Servers');
  for (const listener of listeners) {
    const handlers = listener.listeners('stream');
    listener.removeAllListeners('stream').on('stream', (call, headers, flags) => {
      if (headers[':path'] === path && isAuthorized(headers.authorization)) {
        suspendKeepalive(call);
        method.handle(call, headers);
      } else for (const handler of handlers) handler.call(listener, call, headers, flags);
    });
  }
}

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
