// A load balancer that sends the PROXY protocol to a listener may also send it with its HTTP health checks.

import type { Server, Socket } from 'node:net';
import { AddressSet } from '@robustmq/stdx/address-set';
import type { Clock } from '@robustmq/stdx/clock';
import { parseProxyHeader } from '@robustmq/stdx/proxy-header';
import { RuntimeError } from './errors.js';

interface ProxyHeaderOptions {
  /** The addresses and networks that may send a header. */
  readonly trusted: readonly string[];
  readonly timeoutMs: number;
  readonly clock: Clock;
}

/**
 * Removes an optional header before the server's current listeners see a connection. The address in the header is
 * ignored, so it grants nothing. Returns the live set of connections whose header has not arrived yet.
 */
export function skipProxyHeaders(
  server: Server,
  { trusted, timeoutMs, clock }: ProxyHeaderOptions,
): ReadonlySet<Socket> {
  const awaitingHeader = new Set<Socket>();
  const proxies = new AddressSet(trusted, (message) => new RuntimeError('CONFIG_INVALID', message));
  const listeners = server.listeners('connection');
  const accept = (socket: Socket): void => {
    for (const listener of listeners) listener.call(server, socket);
  };
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    if (!proxies.has(socket.remoteAddress ?? '')) return accept(socket);
    let bytes = Buffer.alloc(0); // the parser bounds an incomplete header
    const destroy = (): void => void socket.destroy();
    const timer = clock.setTimer(timeoutMs, destroy);
    const release = (): void => {
      timer.cancel();
      awaitingHeader.delete(socket);
      socket.off('readable', onReadable).off('end', destroy);
    };
    const onReadable = (): void => {
      for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) bytes = Buffer.concat([bytes, chunk]);
      const header = parseProxyHeader(bytes);
      if (header.kind === 'incomplete') return;
      release();
      socket.unshift(bytes.subarray(header.kind === 'header' ? header.length : 0));
      process.nextTick(accept, socket); // a stream notices only in the next tick that its `readable` listener is gone
    };
    awaitingHeader.add(socket);
    socket.on('readable', onReadable).on('error', destroy).once('end', destroy).once('close', release);
  });
  return awaitingHeader;
}
