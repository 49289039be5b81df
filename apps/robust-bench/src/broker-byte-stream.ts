// A byte stream over TCP or WebSocket.

import { connect, type Socket } from 'node:net';
import WebSocket from 'ws';
import type { Target } from './run-parameters.js';

export interface ByteStreamReceiver {
  onOpen(): void;
  /** The chunk is only valid during the call. */
  onBytes(chunk: Buffer): void;
  /** Called when all buffered bytes have been written. */
  onDrain(): void;
  /** Called once, whichever side closes the connection. */
  onClosed(reason: string): void;
}

export interface ByteStream {
  /** Returns 'buffered' if the stream still references the bytes. They must not be modified until onDrain. */
  write(bytes: Buffer): 'written' | 'buffered';
  readonly pendingBytes: number;
  /** Closes the stream after all buffered bytes have been written. */
  end(): void;
  destroy(): void;
}

export function openByteStream(target: Target, receiver: ByteStreamReceiver): ByteStream {
  return target.transport === 'tcp' ? new TcpByteStream(target, receiver) : new WebSocketByteStream(target, receiver);
}

/**
 * The read buffer that all sockets share. This is safe because Node.js calls back synchronously and no chunk is
 * retained. A buffer per read would dominate the allocations of this program.
 */
const readBuffer = Buffer.allocUnsafeSlow(256 * 1024);

class TcpByteStream implements ByteStream {
  readonly #socket: Socket;

  constructor(target: Target, receiver: ByteStreamReceiver) {
    let reason = 'closed by the broker';
    const onread = {
      buffer: readBuffer,
      callback: (length: number) => {
        receiver.onBytes(readBuffer.subarray(0, length));
        return true;
      },
    };
    this.#socket = connect({ host: target.host, port: target.port, noDelay: true, onread });
    this.#socket
      .on('connect', () => receiver.onOpen())
      .on('drain', () => receiver.onDrain())
      .on('error', (error) => {
        reason = error.message;
      })
      .on('close', () => receiver.onClosed(reason));
  }

  write(bytes: Buffer): 'written' | 'buffered' {
    this.#socket.write(bytes);
    return this.#socket.writableLength === 0 ? 'written' : 'buffered'; // Node.js tries a synchronous write first
  }

  get pendingBytes(): number {
    return this.#socket.writableLength;
  }

  end(): void {
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }
}

/** `ws` copies the bytes when it masks them. It has no drain event, so the write callback serves as one. */
class WebSocketByteStream implements ByteStream {
  readonly #socket: WebSocket;
  readonly #receiver: ByteStreamReceiver;

  constructor(target: Target, receiver: ByteStreamReceiver) {
    this.#receiver = receiver;
    let reason = 'closed by the broker';
    const host = target.host.includes(':') ? `[${target.host}]` : target.host;
    this.#socket = new WebSocket(`ws://${host}:${target.port}${target.path}`, ['mqtt'], { perMessageDeflate: false });
    this.#socket
      .on('open', () => receiver.onOpen())
      .on('message', (bytes: Buffer) => receiver.onBytes(bytes))
      .on('error', (error) => {
        reason = error.message;
      })
      .on('close', () => receiver.onClosed(reason));
  }

  write(bytes: Buffer): 'written' | 'buffered' {
    this.#socket.send(bytes, this.#onSent);
    return this.#socket.bufferedAmount === 0 ? 'written' : 'buffered';
  }

  readonly #onSent = (): void => {
    if (this.#socket.bufferedAmount === 0) this.#receiver.onDrain();
  };

  get pendingBytes(): number {
    return this.#socket.bufferedAmount;
  }

  end(): void {
    this.#socket.close();
  }

  destroy(): void {
    this.#socket.terminate();
  }
}
