// In older releases of Node, an HTTP/2 session stops reading while one of its writes is incomplete. If both ends write
// more than the network takes, each waits for the other forever. One end that keeps reading prevents that.

import { Duplex } from 'node:stream';
import { BULK_WINDOW_BYTES } from '@robustmq/meta-raft/internal';

/** Far above the flow control window, so only a peer that ignores it reaches this. */
const UNREAD_BYTES_MAX = 2 * BULK_WINDOW_BYTES;

/** By major version of Node, the first minor version with the fix: https://github.com/nodejs/node/pull/65440. */
const FIXED_IN: Readonly<Record<number, number>> = { 22: 24, 24: 22, 26: 9 };

export function hasWriteDeadlock(nodeVersion: string): boolean {
  const [major = 0, minor = 0] = nodeVersion.split('.').map(Number);
  return major <= 26 && minor < (FIXED_IN[major] ?? Number.POSITIVE_INFINITY);
}

/** Returns a stream that keeps reading from the socket while it is paused. HTTP/2 then copies each byte once more. */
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
