import { Duplex } from 'node:stream';
import { MiB } from '@robustmq/stdx/byte-size';

/** Far above the flow control window, so only a peer that ignores it reaches this. */
const UNREAD_BYTES_MAX = 8 * MiB;

/**
 * Returns a stream that keeps reading from the socket while it is paused.
 *
 * An HTTP/2 session of Node 20 stops reading while one of its writes is incomplete. If both ends write more than the
 * network takes, each waits for the other forever. One end that reads ahead prevents that.
 */
export function readingAhead(socket: Duplex): Duplex {
  const stream = new Duplex({
    readableHighWaterMark: UNREAD_BYTES_MAX,
    read: () => void socket.resume(),
    writev(chunks, done) {
      socket.cork();
      for (const [index, { chunk }] of chunks.entries())
        socket.write(chunk, index === chunks.length - 1 ? done : undefined);
      socket.uncork();
    },
    final: (done) => void socket.end(done),
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  socket.on('data', (chunk: Buffer) => stream.push(chunk) || socket.pause());
  socket.on('error', (error) => stream.destroy(error)).on('close', () => stream.destroy());
  return stream;
}
