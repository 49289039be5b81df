// Adapts a gRPC server to large transfers on slow and distant links. grpc-js has options for neither.

import type { Http2Server, Http2Session } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';

/**
 * The HTTP/2 flow control window of a connection for large transfers. A receiver renews it when half is used, so it
 * covers 100 MiB/s at a round trip of 80 ms. TCP adapts to slower links.
 */
export const BULK_WINDOW_BYTES = 16 * MiB;
/** Far more than pings and their responses take between two keepalives. */
const TRANSFER_BYTES_MIN = 16 * KiB;
/** A server cannot see how fast its responses leave. This rate, 128 kbit/s, only bounds the cleanup after a dead client. */
const DRAINED_BYTES_PER_MS = 16;

type PingDone = (error: Error | null) => void;

/** grpc-js does not expose them. */
export function http2ServersOf(server: Server): Http2Server[] {
  const listeners: Map<Http2Server, unknown> | undefined = Reflect.get(server, 'http2Servers');
  return [...(listeners?.keys() ?? [])];
}

/** Call it once the server is bound. */
export function acceptBulkTransfers(server: Server, clock: Clock): void {
  for (const listener of http2ServersOf(server)) {
    listener.updateSettings({ initialWindowSize: BULK_WINDOW_BYTES });
    listener.on('session', (session) => {
      if (session.destroyed) return;
      session.setLocalWindowSize(BULK_WINDOW_BYTES);
      deferKeepalive(session, clock);
    });
  }
}

/**
 * Answers the keepalive pings of grpc-js locally during a transfer. A ping or its response would wait behind the data,
 * and its timeout would close a connection that works.
 */
export function deferKeepalive(session: Pick<Http2Session, 'ping' | 'socket'>, clock: Clock): void {
  const ping: (done: PingDone) => boolean = session.ping.bind(session);
  let readBytes = 0;
  let writtenBytes = 0;
  /** Set while a ping waits behind responses. */
  let dueMs: number | undefined;
  const answerLocally = (done: PingDone): boolean => {
    queueMicrotask(() => done(null));
    return true;
  };
  Reflect.set(session, 'ping', (done: PingDone): boolean => {
    const { bytesRead, bytesWritten } = session.socket;
    const isReceiving = bytesRead - readBytes >= TRANSFER_BYTES_MIN;
    readBytes = bytesRead;
    if (isReceiving) return answerLocally(done);
    if (dueMs !== undefined) return clock.now() < dueMs && answerLocally(done); // false closes the connection
    const aheadBytes = Math.min(bytesWritten - writtenBytes, BULK_WINDOW_BYTES);
    writtenBytes = bytesWritten;
    if (aheadBytes < TRANSFER_BYTES_MIN) return ping(done);
    dueMs = clock.now() + aheadBytes / DRAINED_BYTES_PER_MS;
    const onResponse = (): void => {
      dueMs = undefined;
    };
    return ping(onResponse) && answerLocally(done);
  });
}
