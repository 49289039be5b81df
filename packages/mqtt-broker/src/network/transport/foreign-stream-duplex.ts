// Adapts a stream of another library, such as readable-stream, to a Duplex of bytes. A transport needs Node's count of
// buffered bytes and its order of events, which such a stream lacks.

import { Duplex } from 'node:stream';

/** The `socket` of a stream from the package websocket-stream. */
interface PausableWebSocket {
  readonly readyState: number;
  pause(): void;
  resume(): void;
  terminate(): void;
}

const WEBSOCKET_OPEN = 1;

const hasMethods = (value: unknown, names: readonly string[]): boolean =>
  names.every((name) => typeof Object(value)[name] === 'function');

/** Returns whether the value is a readable and writable stream of any library. */
export const isDuplexLike = (value: unknown): boolean => hasMethods(value, ['on', 'read', 'write']);

/** Returns whether a stream needs this adapter. One in object mode counts chunks instead of bytes. */
export const isForeign = (stream: unknown): boolean =>
  !(stream instanceof Duplex) || stream.readableObjectMode || stream.writableObjectMode;

export class ForeignStreamDuplex extends Duplex {
  readonly #stream: Duplex;
  readonly #webSocket: PausableWebSocket | undefined;
  #wantsInput = false;
  /** Completes the write that has filled the stream's buffer. */
  #onDrain: (() => void) | undefined;

  constructor(stream: Duplex) {
    super();
    this.#stream = stream;
    const { socket } = Object(stream);
    this.#webSocket = hasMethods(socket, ['pause', 'resume', 'terminate']) ? socket : undefined;
    this.on('error', () => {}); // a refused connection has no transport that listens
    stream.on('readable', () => this.#pull());
    stream.on('end', () => this.push(null));
    stream.on('error', (error) => this.#onClosed(error));
    stream.on('close', () => this.#onClosed());
    stream.on('drain', () => {
      const onDrain = this.#onDrain;
      this.#onDrain = undefined;
      onDrain?.();
    });
    if (stream.destroyed) this.destroy();
  }

  override _read(): void {
    this.#wantsInput = true;
    this.#openWebSocket?.resume();
    this.#pull();
  }

  #pull(): void {
    while (this.#wantsInput) {
      const chunk: unknown = this.#stream.read();
      if (chunk == null) return;
      this.#wantsInput = this.push(chunk);
    }
    // websocket-stream buffers its input without limit, unless its WebSocket is paused.
    if (!this.destroyed) this.#openWebSocket?.pause();
  }

  /** In any other state, pause() and resume() throw. */
  get #openWebSocket(): PausableWebSocket | undefined {
    return this.#webSocket?.readyState === WEBSOCKET_OPEN ? this.#webSocket : undefined;
  }

  /** Keeps the unread input, because it may have messages and a DISCONNECT. */
  #onClosed(error?: Error): void {
    if (this.destroyed) return;
    for (let chunk: unknown = this.#stream.read(); chunk != null; chunk = this.#stream.read()) this.push(chunk);
    this.destroy(error);
  }

  override _writev(chunks: { readonly chunk: Buffer }[], callback: () => void): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk)); // a copy, which the stream may keep
    if (bytes.length === 0 || this.#stream.write(bytes)) callback();
    else this.#onDrain = callback;
  }

  override _final(callback: () => void): void {
    this.#openWebSocket?.resume(); // to read the peer's close frame
    this.#stream.on('finish', () => callback());
    this.#stream.end?.();
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    // A close frame would wait behind the bytes that the peer does not read.
    if (this.#onDrain === undefined) this.#openWebSocket?.resume();
    else this.#webSocket?.terminate();
    if (typeof this.#stream.destroy === 'function') this.#stream.destroy();
    else this.#stream.end?.();
    callback(error);
  }
}
