// Keeps a stream in an AdmissionQueue, and drops it if its client gives up.

import type { Duplex } from 'node:stream';
import { KiB } from '@robustmq/stdx/byte-size';
import { containsPublish } from '../../protocol/contains-publish.js';
import { TLS_HANDSHAKE } from '../../protocol/detect-protocol.js';
import type { AdmissionQueue } from './admission-queue.js';

/** The most that is read from a waiting socket: far more than a ClientHello with early data. The rest stays unread. */
const READ_BYTES_MAX = 128 * KiB;

const NOTHING = Buffer.alloc(0);

export interface HoldSocketDeps<Socket> {
  readonly queue: AdmissionQueue;
  /** The socket has all its bytes again when this is called. */
  readonly start: (socket: Socket) => void;
  readonly onRefused: (socket: Socket, why: string) => void;
  /** What the listener expects first, after any PROXY header. */
  readonly protocol: 'mqtt' | 'tls' | 'http';
}

export function holdSocket<Socket extends Duplex>(socket: Socket, deps: HoldSocketDeps<Socket>): void {
  let read: Buffer = NOTHING;
  // The bytes are read instead of left in the socket, which would not report its end behind them.
  const onReadable = (): void => {
    const chunk: Buffer | null = socket.read();
    if (chunk === null) return;
    read = read === NOTHING ? chunk : Buffer.concat([read, chunk]);
    const hasPublish = deps.protocol === 'mqtt' && containsPublish(read);
    // A client without TLS on a TLS port starts even if it ends, so that the log explains its mistake.
    const lacksTls = deps.protocol === 'tls' && read[0] !== TLS_HANDSHAKE;
    place.onBytes({ hasPublish });
    if (read.length <= READ_BYTES_MAX && !hasPublish && !lacksTls) return;
    // Stop reading. The socket's end then goes unnoticed, so a client that publishes and closes stays in the queue.
    socket.off('readable', onReadable).on('readable', stayPaused);
    putBack();
  };
  const putBack = (): void => {
    if (read !== NOTHING) socket.unshift(read);
    read = NOTHING;
  };
  const release = (): void => {
    socket.off('readable', onReadable).off('readable', stayPaused).off('end', drop).off('close', drop);
  };
  const drop = (): void => {
    place.leave();
    release();
    socket.destroy();
  };
  const place = deps.queue.add({
    start: () => {
      release();
      if (socket.destroyed) return;
      putBack();
      deps.start(socket);
    },
    close: (why) => {
      if (why !== undefined) deps.onRefused(socket, why);
      drop();
    },
  });
  socket.on('error', ignoreError).on('readable', onReadable).on('end', drop).on('close', drop);
  if (socket.readableLength > 0) onReadable(); // it followed a PROXY header
}

/** A stream does not flow while it has a `readable` listener. */
function stayPaused(): void {}

/** A `close` event follows every error. A closure would keep the first bytes for the life of the connection. */
export function ignoreError(): void {}
