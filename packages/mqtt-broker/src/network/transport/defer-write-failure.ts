// Keeps a net.Socket reading after a write to a lost peer has failed.
//
// A stream destroys itself when the callback of a write gets an error, and closing the socket discards the input that
// the kernel still holds. That callback is therefore withheld until the input has ended. Meanwhile the stream starts no
// other write and reports no drain. That matters for TLS, where no write completes after a failed one.

import type { Duplex } from 'node:stream';
import { isPeerLost } from './transport.js';

type WriteCallback = (error?: Error | null) => void;

export interface WriteFailureListener {
  /** Called at most once, never within a write, and after the bytes that the socket had buffered were emitted. */
  onWriteFailed(): void;
}

const listenerOf = Symbol('write failure listener');

interface WatchedSocket extends Duplex {
  [listenerOf]?: WriteFailureListener;
}

/**
 * Overrides two methods of this one socket. The caller must read the socket to its end, or destroy it.
 */
export function deferWriteFailure(socket: WatchedSocket, listener: WriteFailureListener): void {
  socket[listenerOf] = listener;
  socket._write = write;
  if (socket._writev) socket._writev = writev;
}

function write(this: WatchedSocket, chunk: unknown, encoding: BufferEncoding, done: WriteCallback): void {
  Object.getPrototypeOf(this)._write.call(this, chunk, encoding, deferring(this, done));
}

function writev(this: WatchedSocket, chunks: unknown, done: WriteCallback): void {
  Object.getPrototypeOf(this)._writev.call(this, chunks, deferring(this, done));
}

function deferring(socket: WatchedSocket, done: WriteCallback): WriteCallback {
  return (error?: NodeJS.ErrnoException | null) => {
    if (!error || !isPeerLost(error.code) || !socket.readable) {
      done(error);
      return;
    }
    socket.prependOnceListener('end', () => done(error));
    process.nextTick(() => {
      if (socket.destroyed) return;
      // Emits `data` even while paused. A socket whose buffer was full reads again, and so can reach its end.
      if (socket.readableLength > 0) socket.read(socket.readableLength);
      socket[listenerOf]?.onWriteFailed();
    });
  };
}
