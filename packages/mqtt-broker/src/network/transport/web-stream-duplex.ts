import { Duplex } from 'node:stream';
import type {
  ReadableStream,
  ReadableStreamDefaultReader,
  WritableStream,
  WritableStreamDefaultWriter,
} from 'node:stream/web';
import { closedBecause } from './connection-closed-error.js';

/**
 * Adapts a pair of web streams to a Duplex for transports and MQTT.js.
 *
 * Node 20's `Duplex.fromWeb()` has two bugs when it is destroyed during a vectored write. It throws an uncaught
 * exception, which crashes the process. It also stays open until the write completes, which never happens if the peer
 * does not read.
 *
 *   - Every promise rejection from the streams is handled, whatever the type of its reason.
 *   - destroy() closes the Duplex without waiting.
 */
export class WebStreamDuplex extends Duplex {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  readonly #writer: WritableStreamDefaultWriter<Uint8Array>;

  constructor(streams: {
    readonly readable: ReadableStream<Uint8Array>;
    readonly writable: WritableStream<Uint8Array>;
  }) {
    super();
    this.#reader = streams.readable.getReader();
    this.#writer = streams.writable.getWriter();
    const lost = (reason: unknown): void => void this.destroy(toError(reason));
    this.#reader.closed.catch(lost); // also when no read is pending
    this.#writer.closed.catch(lost);
  }

  override _read(): void {
    this.#reader.read().then(
      ({ done, value }) => this.push(done ? null : value),
      () => {}, // `closed` reports the same error
    );
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: (error?: Error) => void): void {
    this.#writer.write(chunk).then(
      () => callback(),
      (reason: unknown) => callback(toError(reason)),
    );
  }

  override _writev(chunks: { readonly chunk: Buffer }[], callback: (error?: Error) => void): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), 'binary', callback);
  }

  override _final(callback: (error?: Error) => void): void {
    this.#writer.close().then(
      () => callback(),
      (reason: unknown) => callback(toError(reason)),
    );
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    this.#reader.cancel(error).catch(() => {});
    this.#writer.abort(error).catch(() => {});
    callback(error);
  }
}

function toError(reason: unknown): Error {
  return reason instanceof Error ? reason : closedBecause('the stream was aborted');
}
