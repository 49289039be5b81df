import type { Server, Socket } from 'node:net';

export interface ConnectionLimit {
  readonly max: number;
  /** Whether the connection has a request in progress. Such a connection is never evicted. */
  readonly isBusy: (socket: Socket) => boolean;
  /** Called when a connection is closed because the limit is reached. */
  readonly onFull: (closed: Socket) => void;
}

/**
 * Limits the connections of a server, without letting idle connections lock out health probes. At the limit, a new
 * connection evicts the oldest one that is idle or has sent only part of a request. If every connection has a request
 * in progress, the new one is closed.
 */
export function limitConnections(server: Server, { max, isBusy, onFull }: ConnectionLimit): void {
  const open = new Set<Socket>(); // oldest first
  server.on('connection', (socket: Socket) => {
    if (open.size >= max) {
      const closed = [...open].find((one) => !isBusy(one)) ?? socket;
      onFull(closed);
      closed.destroy();
      open.delete(closed);
      if (closed === socket) return;
    }
    open.add(socket);
    socket.once('close', () => open.delete(socket));
  });
}
