import { channel } from 'node:diagnostics_channel';
import { isIPv4, type Socket } from 'node:net';

const accepts = channel('net.server.socket');

/** @internal */
export interface AcceptedSockets {
  readonly destroy: () => void;
  /** Destroys them, and ends the tracking. */
  readonly close: () => void;
}

/**
 * Tracks the sockets that a gRPC server accepts. grpc-js does not expose them, and only half-closes them at shutdown,
 * so a stalled peer would keep this process alive.
 *
 * @internal
 */
export function trackAcceptedSockets(host: string, port: number): AcceptedSockets {
  const sockets = new Set<Socket>();
  const isAnyHost = !isIPv4(host); // a name or an IPv6 address has several spellings
  const onSocket = (message: unknown): void => {
    const { socket }: { socket: Socket } = Object(message);
    const bound = Reflect.get(socket, 'server')?.address(); // socket.localPort would allocate on every client's socket
    if (bound?.port !== port || !(isAnyHost || bound.address === host)) return;
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  };
  accepts.subscribe(onSocket);
  const destroy = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const close = (): void => {
    accepts.unsubscribe(onSocket);
    destroy();
  };
  return { destroy, close };
}
